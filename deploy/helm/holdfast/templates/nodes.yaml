{{- if not .Values.restore.location }}
{{- $name := include "holdfast.name" . }}
{{- $node := list . "node" }}
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (list . $name "node") | nindent 2 }}
spec:
  # A headless service gives each pod a stable DNS name. Clients route each call themselves, so they need no load balancer.
  clusterIP: None
  # A node must resolve its peers before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "holdfast.selector" $node | nindent 4 }}
  ports:
    - { name: client, port: 7400 }
    - { name: peer, port: 7500 }
    - { name: metrics, port: 7600 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "holdfast.metadata" (list . $name "node") | nindent 2 }}
spec:
  # A range with three replicas tolerates the loss of one node, regardless of the size of the cluster.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "holdfast.selector" $node | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "holdfast.metadata" (list . $name "node") | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.nodes.replicas }}
  # Readiness requires a majority, so pods must start without waiting for each other. Updates still roll one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels:
      {{- include "holdfast.selector" $node | nindent 6 }}
  template:
    metadata:
      {{- include "holdfast.podMetadata" (list . .Values.nodes "node") | nindent 6 }}
    spec:
      {{- include "holdfast.pod" (list . .Values.nodes) | nindent 6 }}
      {{- include "holdfast.nodePlacement" $node | nindent 6 }}
      # On SIGTERM a node transfers its leaderships and stops within 15 seconds, so it needs no preStop hook.
      terminationGracePeriodSeconds: 30
      containers:
        - name: node
          {{- include "holdfast.container" (list . .Values.nodes) | nindent 10 }}
          args: [start]
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: HOLDFAST_CERTS, value: /etc/holdfast/certs }
            - { name: HOLDFAST_LISTEN, value: "0.0.0.0:7400" }
            - { name: HOLDFAST_PEER_LISTEN, value: "0.0.0.0:7500" }
            - { name: HOLDFAST_HTTP, value: "0.0.0.0:7600" }
            - { name: HOLDFAST_ADVERTISE, value: "$(POD).{{ $name }}.{{ .Release.Namespace }}.svc:7400" }
            - { name: HOLDFAST_PEER_ADVERTISE, value: "$(POD).{{ $name }}.{{ .Release.Namespace }}.svc:7500" }
            # Further pods join through the first three, so adding one restarts no other.
            - { name: HOLDFAST_JOIN, value: {{ include "holdfast.addresses" (list . 3 7500) | quote }} }
            {{- range .Values.nodes.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: client, containerPort: 7400 }
            - { name: peer, containerPort: 7500 }
            - { name: metrics, containerPort: 7600 }
          # Allow a long startup, because a node verifies its files after a crash.
          startupProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /livez }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          # Liveness does not depend on other nodes, so a cluster outage causes no restarts.
          livenessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A ready node has caught up. But clients may not reach it until DNS caches, which usually last 30 seconds, have
          # dropped its old address. Only this delay also holds up the next eviction: minReadySeconds does not.
          readinessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /readyz }
            initialDelaySeconds: 35
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 2
          resources: {{ toJson .Values.nodes.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            {{- include "holdfast.certsMount" . | nindent 12 }}
      volumes:
        {{- include "holdfast.secretVolume" (list . "certs" "node") | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "holdfast.claimSpec" . | nindent 8 }}
{{- end }}
