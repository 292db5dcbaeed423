# Edges accept the calls of apps, for all markets. They keep no data.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: edge
  labels: &labels
    app.kubernetes.io/name: gig-dispatch
    app.kubernetes.io/component: edge
spec:
  # The HorizontalPodAutoscaler sets the number of edges.
  selector:
    matchLabels: *labels
  strategy:
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      # Kubernetes would add variables that begin with the names of services.
      enableServiceLinks: false
      # 10 s until load balancers send no more calls, 5 s for the calls in progress, and a reserve.
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: edge
          image: gig-dispatch
          args: [edge]
          env:
            - name: NATS_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: nats-passwords
                  key: edge
            - name: GIG_NATS
              value: tls://edge:$(NATS_PASSWORD)@nats:4222
            - name: GIG_NATS_CA
              value: /etc/gig/nats/ca.crt
            - name: GIG_PROCESS_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: GIG_ADVERTISED_HOST
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            # The address of your web pages, as in workers/workers.yaml. Invitations and tracking links begin with it.
            - name: GIG_PUBLIC_URL
              value: https://gig.example.org
            - name: GIG_TOKEN_KEYS
              value: /etc/gig/tokens/keys.json
            - name: GIG_TLS_CERTIFICATE
              value: /etc/gig/tls/tls.crt
            - name: GIG_TLS_KEY
              value: /etc/gig/tls/tls.key
          ports:
            - name: grpc
              containerPort: 50051
            - name: http
              containerPort: 9464
            - name: metrics
              containerPort: 9465
          startupProbe:
            httpGet: &health
              path: /healthz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: *health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              sleep:
                seconds: 10
          # One edge uses one processor.
          resources:
            requests:
              cpu: "1"
              memory: 1Gi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: tls
              mountPath: /etc/gig/tls
              readOnly: true
            - name: tokens
              mountPath: /etc/gig/tokens
              readOnly: true
            - name: nats
              mountPath: /etc/gig/nats
              readOnly: true
            - name: temporary
              mountPath: /tmp
      volumes:
        - name: tls
          secret:
            secretName: edge-tls
        - name: tokens
          configMap:
            name: token-keys
        - name: nats
          secret:
            secretName: nats-tls
            items:
              - key: ca.crt
                path: ca.crt
        - name: temporary
          emptyDir: {}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: edge
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: edge
  minReplicas: 3
  maxReplicas: 20
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: 60
  behavior:
    # The couriers of an edge that ends connect to the others, so remove edges one by one.
    scaleDown:
      stabilizationWindowSeconds: 600
      policies:
        - type: Pods
          value: 1
          periodSeconds: 120
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: edge
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: gig-dispatch
      app.kubernetes.io/component: edge
---
# For load balancers that understand HTTP/2. Others send all calls of a connection to one edge.
apiVersion: v1
kind: Service
metadata:
  name: edge-grpc
spec:
  selector:
    app.kubernetes.io/name: gig-dispatch
    app.kubernetes.io/component: edge
  ports:
    - name: grpc
      port: 50051
      targetPort: grpc
      appProtocol: kubernetes.io/h2
---
apiVersion: v1
kind: Service
metadata:
  name: edge-http
spec:
  selector:
    app.kubernetes.io/name: gig-dispatch
    app.kubernetes.io/component: edge
  ports:
    - name: http
      port: 9464
      targetPort: http
      appProtocol: https
---
# Only for Prometheus: this port needs no token.
apiVersion: v1
kind: Service
metadata:
  name: edge-metrics
spec:
  selector:
    app.kubernetes.io/name: gig-dispatch
    app.kubernetes.io/component: edge
  ports:
    - name: metrics
      port: 9465
      targetPort: metrics
