# Who may connect to whom. Nothing else reaches a process of the cluster, and edges cannot reach PostgreSQL.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: processes
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: gig-dispatch
  policyTypes: [Ingress, Egress]
  ingress:
    # Metrics, for a Prometheus in the namespace monitoring.
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - port: 9464
        - port: 9465
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: nats
      ports:
        - port: 4222
    - to:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              k8s-app: kube-dns
      ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apps-to-edges
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: gig-dispatch
      app.kubernetes.io/component: edge
  ingress:
    - ports:
        - port: 50051
        - port: 9464
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: markets-to-postgres
spec:
  podSelector:
    matchExpressions:
      - key: app.kubernetes.io/name
        operator: In
        values: [gig-dispatch]
      - key: app.kubernetes.io/component
        operator: In
        values: [worker, feed]
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector:
            matchLabels:
              cnpg.io/cluster: postgres
      ports:
        - port: 5432
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  # Workers reach webhooks and push services, and edges the identity provider.
  name: to-the-internet
spec:
  podSelector:
    matchExpressions:
      - key: app.kubernetes.io/name
        operator: In
        values: [gig-dispatch]
      - key: app.kubernetes.io/component
        operator: In
        values: [edge, worker]
  policyTypes: [Egress]
  egress:
    - to:
        - ipBlock:
            cidr: 0.0.0.0/0
            except: [10.0.0.0/8, 100.64.0.0/10, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16]
        - ipBlock:
            cidr: ::/0
            except: ["fc00::/7", "fe80::/10"]
      ports:
        - port: 443
