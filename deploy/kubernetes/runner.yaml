# Runners for deployed apps. Their pods wait for the secret holdfast-runner. See docs/guides/deploy.md.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-runner
  labels: { app.kubernetes.io/name: holdfast-runner }
spec:
  # Callers reach a host by the DNS name of its pod, also while that pod is terminating.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: holdfast-runner }
  ports:
    - { name: metrics, port: 7900 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast-runner
  labels: { app.kubernetes.io/name: holdfast-runner }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast-runner }
---
# Runners keep no data. They are a StatefulSet only to get DNS names that a certificate can cover.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast-runner
  labels: { app.kubernetes.io/name: holdfast-runner }
spec:
  serviceName: holdfast-runner
  replicas: 2
  podManagementPolicy: Parallel
  # Lets DNS caches expire before a rolling update moves hosts to a restarted pod.
  minReadySeconds: 30
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast-runner }
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast-runner }
    spec:
      # Keep this above --shutdown-grace-period, which defaults to one minute.
      terminationGracePeriodSeconds: 90
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: holdfast-runner }
      containers:
        - name: runner
          image: holdfast
          args:
            - runner
            # The name of a restarted pod resolves to its old address for a while, so the pod cannot listen on it.
            - --listen=0.0.0.0
            - --advertise=$(POD).holdfast-runner.$(NAMESPACE).svc.cluster.local
            - --certs=/etc/holdfast/runner
            - --secrets-key=/etc/holdfast/runner/secrets.key
            - --app-certs=/etc/holdfast/apps
            - --metrics=0.0.0.0:7900
            - --memory=3GiB
            - --host-ports=7100-7399
            - --apps=shop
            - --http=shop=7800
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: DOMAIN, value: "holdfast.$(NAMESPACE).svc" }
            - name: HOLDFAST_ENDPOINTS
              value: holdfast-0.$(DOMAIN):7400,holdfast-1.$(DOMAIN):7400,holdfast-2.$(DOMAIN):7400
          ports:
            - { name: metrics, containerPort: 7900 }
            - { name: shop, containerPort: 7800 }
          # A pod is ready for all its apps or for none, so this probe names no app.
          readinessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /readyz }
            periodSeconds: 1
            failureThreshold: 2
          resources:
            requests: { cpu: "2", memory: 4Gi }
            limits: { memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # Add a mount and a volume for each further app.
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: runner, mountPath: /etc/holdfast/runner, readOnly: true }
            - { name: app-shop, mountPath: /etc/holdfast/apps/shop, readOnly: true }
      volumes:
        # Has the files of running releases, and up to 2 GiB of others.
        - name: tmp
          emptyDir: { sizeLimit: 10Gi }
        - name: runner
          secret: { secretName: holdfast-runner, defaultMode: 288 } # 0440
        - name: app-shop
          secret: { secretName: holdfast-app-shop, defaultMode: 288 }
