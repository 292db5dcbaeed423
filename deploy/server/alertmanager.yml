# Example Alertmanager configuration. Replace every example.com address and the password, and delete
# any receiver settings that you do not need. See "Send notifications" in docs/guides/production.md.
global:
  smtp_smarthost: smtp.example.com:587
  smtp_from: alerts@example.com
  smtp_auth_username: alerts@example.com
  smtp_auth_password: CHANGE_ME

route:
  receiver: operators
  # An alert that fires in several markets of an installation sends one notification.
  group_by: [alertname, installation]
  # Wait for an outage alert that would inhibit this one.
  group_wait: 1m
  group_interval: 5m
  repeat_interval: 12h
  routes:
    # Give each server a route and a switch of its own, or one that is alive would hide one that is not. `page`
    # is the server's public_url. The Watchdog of a server without a route goes to the operators.
    - matchers: ['alertname="Watchdog"', 'page="https://dispatch.example.com"']
      receiver: dead-mans-switch
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 1m
    - matchers: ['alertname=~"ServerDown|MarketNotAccepting"']
      group_wait: 15s
      group_interval: 1m
      repeat_interval: 1h

# Report an outage rather than its symptoms. Alerts about disks and lost data are never inhibited.
inhibit_rules:
  - source_matchers: ['alertname="ServerDown"']
    target_matchers: ['alertname!~"ServerDown|Watchdog|DiskSpaceLow|EventsLost"']
    equal: [installation]
  - source_matchers: ['alertname="MarketNotAccepting"']
    target_matchers: ['alertname!~"MarketNotAccepting|DiskSpaceLow|EventsLost"']
    equal: [installation, market]
  # These symptoms have no market label.
  - source_matchers: ['alertname="MarketNotAccepting"']
    target_matchers: ['alertname=~"CallsFail|CallsTurnedAway|MeasuresMissing"']
    equal: [installation]
  - source_matchers: ['alertname="JobsNotServed"']
    target_matchers: ['alertname=~"JobsWaitLong|UnpaidTimeHigh"']
    equal: [installation, market]

receivers:
  - name: operators
    email_configs:
      - to: operators@example.com
        send_resolved: true
    webhook_configs:
      - url: https://pager.example.com/alerts
  # A service on another machine that notifies you when these requests stop.
  - name: dead-mans-switch
    webhook_configs:
      - url: https://heartbeat.example.com/ping
        send_resolved: false
