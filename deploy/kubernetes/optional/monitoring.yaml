# For the Prometheus operator: an edge lists all processes of the cluster.
apiVersion: monitoring.coreos.com/v1alpha1
kind: ScrapeConfig
metadata:
  name: gig-dispatch
spec:
  # The alerts and dashboards expect this name.
  jobName: gig-dispatch
  httpSDConfigs:
    - url: http://edge-metrics.gig-dispatch:9465/sd
