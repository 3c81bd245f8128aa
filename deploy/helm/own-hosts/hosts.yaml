# The pods of the app `game`. The chart adds its user and its Service. See docs/guides/kubernetes.md.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: game
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app.kubernetes.io/name: game }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: game
spec:
  replicas: 2
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app.kubernetes.io/name: game }
  template:
    metadata:
      labels: { app.kubernetes.io/name: game }
    spec:
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: game }
      containers:
        - name: host
          image: registry.example.org/game:1
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: DOMAIN, value: "holdfast.$(POD_NAMESPACE).svc" }
            - { name: HOLDFAST_CERTS, value: /etc/holdfast/certs }
            - name: HOLDFAST_ENDPOINTS
              value: holdfast-0.$(DOMAIN):7400,holdfast-1.$(DOMAIN):7400,holdfast-2.$(DOMAIN):7400
          # The chart's Service and PodMonitor look for these two names.
          ports:
            - { name: https, containerPort: 7800 }
            - { name: metrics, containerPort: 7901 }
          startupProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /livez }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          livenessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /readyz }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          # A host sizes its caches by the memory limit.
          resources:
            requests: { cpu: 100m, memory: 512Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: certs, mountPath: /etc/holdfast/certs, readOnly: true }
      volumes:
        - name: certs
          secret: { secretName: holdfast-app-game, defaultMode: 288 } # 0440
