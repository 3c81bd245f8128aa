apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  # Gives each pod a name that outlives its address. Clients pick the node for each call, so nothing balances them.
  clusterIP: None
  # A node is ready only after it has reached the others by their names.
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
  # However many nodes there are, a range with three replicas can spare one.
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
  # Run `holdfast node decommission` before you lower it.
  replicas: 3
  # No node is ready without a majority, so none may wait for another. Updates still go one by one.
  podManagementPolicy: Parallel
  # Time to catch up, and for caches of DNS to learn the new address, before an update stops the next node.
  minReadySeconds: 30
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast }
    spec:
      # On SIGTERM a node hands over its leads and stops within 15 seconds, so it needs no preStop hook.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A process can't end during a lookup, which by default waits ten seconds for a silent name server.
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
          # After a crash the node checks its files first.
          startupProbe:
            httpGet: { scheme: HTTPS, port: monitoring, path: /livez }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          # It does not depend on other nodes, so an outage restarts nobody.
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
          # No limit of processor time: a throttled node misses heartbeats.
          resources:
            requests: { cpu: "1", memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            # Without subPath, so that a renewed secret arrives in the running pod.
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
