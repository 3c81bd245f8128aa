apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  # A headless service gives each pod a stable DNS name. Clients route each call themselves, so they need no load balancer.
  clusterIP: None
  # A node must resolve its peers before any of them is ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: holdfast }
  ports:
    - { name: client, port: 7400 }
    - { name: peer, port: 7500 }
    - { name: monitoring, port: 7600 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  # A range with three replicas tolerates the loss of one node, regardless of the size of the cluster.
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  serviceName: holdfast
  # Run `holdfast node decommission` before you scale down.
  replicas: 3
  # Readiness requires a majority, so pods must start without waiting for each other. Updates still roll one pod at a time.
  podManagementPolicy: Parallel
  # A ready node has caught up. This also lets DNS caches expire before a rolling update stops the next one.
  minReadySeconds: 30
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast }
    spec:
      # On SIGTERM a node transfers its leaderships and stops within 15 seconds, so it needs no preStop hook.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Node cannot exit during a DNS lookup, which by default waits ten seconds for an unresponsive name server.
      dnsConfig:
        options: [{ name: timeout, value: "1" }]
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: holdfast }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: holdfast }
      containers:
        - name: holdfast
          image: holdfast
          args: [start]
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: DOMAIN, value: "holdfast.$(NAMESPACE).svc" }
            - { name: HOLDFAST_CERTS, value: /etc/holdfast/certs }
            - { name: HOLDFAST_LISTEN, value: "0.0.0.0:7400" }
            - { name: HOLDFAST_PEER_LISTEN, value: "0.0.0.0:7500" }
            - { name: HOLDFAST_HTTP, value: "0.0.0.0:7600" }
            - { name: HOLDFAST_ADVERTISE, value: "$(POD).$(DOMAIN):7400" }
            - { name: HOLDFAST_PEER_ADVERTISE, value: "$(POD).$(DOMAIN):7500" }
            # Further pods join through these three.
            - name: HOLDFAST_JOIN
              value: holdfast-0.$(DOMAIN):7500,holdfast-1.$(DOMAIN):7500,holdfast-2.$(DOMAIN):7500
            # For commands in `kubectl exec`.
            - { name: HOLDFAST_ENDPOINTS, value: "$(POD).$(DOMAIN):7400" }
          ports:
            - { name: client, containerPort: 7400 }
            - { name: peer, containerPort: 7500 }
            - { name: monitoring, containerPort: 7600 }
          # Allow a long startup, because a node verifies its files after a crash.
          startupProbe:
            httpGet: { scheme: HTTPS, port: monitoring, path: /livez }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          # Liveness does not depend on other nodes, so a cluster outage causes no restarts.
          livenessProbe:
            httpGet: { scheme: HTTPS, port: monitoring, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { scheme: HTTPS, port: monitoring, path: /readyz }
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 2
          # There is no CPU limit, because a throttled node misses heartbeats.
          resources:
            requests: { cpu: "1", memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            # Do not use subPath: it would keep a renewed secret from reaching the running pod.
            - { name: certs, mountPath: /etc/holdfast/certs, readOnly: true }
      volumes:
        - name: certs
          secret: { secretName: holdfast-node, defaultMode: 288 } # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
