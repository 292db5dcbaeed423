# Publishes the events of all markets. Run one.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: feed
  labels: &labels
    app.kubernetes.io/name: gig-dispatch
    app.kubernetes.io/component: feed
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: feed
          image: gig-dispatch
          args: [feed, run]
          env:
            - name: NATS_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: nats-passwords
                  key: feed
            - name: GIG_NATS
              value: tls://feed:$(NATS_PASSWORD)@nats:4222
            - name: GIG_NATS_CA
              value: /etc/gig/nats/ca.crt
            - name: GIG_DATABASE_URL
              valueFrom:
                secretKeyRef:
                  name: postgres-app
                  key: uri
            - name: PGSSLMODE
              value: verify-full
            - name: PGSSLROOTCERT
              value: /etc/gig/postgres/ca.crt
          ports:
            - name: http
              containerPort: 9464
          startupProbe:
            httpGet: &health
              path: /healthz
              port: http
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
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 200m
              memory: 512Mi
            limits:
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: nats
              mountPath: /etc/gig/nats
              readOnly: true
            - name: postgres
              mountPath: /etc/gig/postgres
              readOnly: true
            - name: temporary
              mountPath: /tmp
      volumes:
        - name: nats
          secret:
            secretName: nats-tls
            items:
              - key: ca.crt
                path: ca.crt
        - name: postgres
          secret:
            secretName: postgres-ca
            items:
              - key: ca.crt
                path: ca.crt
        - name: temporary
          emptyDir: {}
