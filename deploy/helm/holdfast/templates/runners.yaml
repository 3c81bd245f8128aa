{{- $apps := include "holdfast.deployedApps" . }}
{{- if and $apps (not .Values.restore.location) }}
{{- $metadata := include "holdfast.metadata" (list . (printf "%s-runner" (include "holdfast.name" .)) "runner") }}
{{- $selector := include "holdfast.selector" (list . "runner") }}
{{- $permissions := list }}
{{- range splitList "," $apps }}{{ $permissions = append $permissions (printf "runner:%s" .) }}{{ end }}
# Lets a Prometheus without the operator find the runners.
apiVersion: v1
kind: Service
metadata:
  {{- $metadata | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - { name: metrics, port: 7900 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- $metadata | nindent 2 }}
spec:
  maxUnavailable: 1
  # A runner keeps no data, so one that is not ready must not hold up the drain of its machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- $metadata | nindent 2 }}
spec:
  {{- if not .Values.runners.autoscaling.maxReplicas }}
  replicas: {{ .Values.runners.replicas }}
  {{- end }}
  # A runner stops only once its successor can take its hosts.
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      {{- include "holdfast.podMetadata" (list . .Values.runners "runner") | nindent 6 }}
    spec:
      {{- include "holdfast.pod" (list . .Values.runners) | nindent 6 }}
      # Keep this above --shutdown-grace-period, which defaults to one minute.
      terminationGracePeriodSeconds: 90
      {{- $machinesAndZones := list (dict "topologyKey" "kubernetes.io/hostname") (dict "topologyKey" "topology.kubernetes.io/zone") }}
      {{- $constraints := .Values.runners.topologySpreadConstraints | default $machinesAndZones }}
      {{- $sameRevision := dict "labelSelector" (dict "matchLabels" (fromYaml $selector)) "matchLabelKeys" (list "pod-template-hash") }}
      {{- include "holdfast.spread" (list $constraints $sameRevision) | nindent 6 }}
      initContainers:
        {{- include "holdfast.waitForSetup" (list . $permissions) | nindent 8 }}
      containers:
        - name: runner
          {{- include "holdfast.container" (list . .Values.runners) | nindent 10 }}
          # A certificate cannot list the addresses of future pods, but a wildcard covers their DNS names. Such a name
          # contains the pod's address, so no DNS cache can have an outdated one.
          command:
            - tini
            - --
            - bash
            - -c
            - exec holdfast "$@" --advertise="${POD_IP//./-}.{{ .Release.Namespace }}.pod.{{ .Values.clusterDomain }}"
            - bash
          args:
            - runner
            - --listen=0.0.0.0
            - --host-ports=7100-7399
            - --metrics=0.0.0.0:7900
            - --secrets-key=/etc/holdfast/key/secrets.key
            - --app-certs=/etc/holdfast/apps
            - --apps={{ $apps }}
            {{- range $index, $app := .Values.apps }}
            {{- if not .podSelector }}
            - --http={{ .name }}={{ add 7800 $index }}
            {{- if eq (.expose | default "") "Ingress" }}
            - --trusted-proxies={{ .name }}={{ join "," $.Values.ingress.trustedProxies }}
            {{- end }}
            {{- end }}
            {{- end }}
          env:
            {{- include "holdfast.clientEnv" . | nindent 12 }}
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
          ports:
            - { name: metrics, containerPort: 7900 }
            {{- range $index, $app := .Values.apps }}
            {{- if not .podSelector }}
            - { name: {{ include "holdfast.appPort" . }}, containerPort: {{ add 7800 $index }} }
            {{- end }}
            {{- end }}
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
          # A pod is ready for all its apps or for none, so this probe names no app.
          readinessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /readyz }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          resources: {{ toJson .Values.runners.resources }}
          volumeMounts:
            {{- include "holdfast.certsMount" . | nindent 12 }}
            - { name: key, mountPath: /etc/holdfast/key, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- range splitList "," $apps }}
            - { name: app-{{ . }}, mountPath: /etc/holdfast/apps/{{ . }}, readOnly: true }
            {{- end }}
      volumes:
        {{- include "holdfast.secretVolume" (list . "certs" "runner") | nindent 8 }}
        {{- include "holdfast.secretVolume" (list . "key" "secrets-key") | nindent 8 }}
        # Has the files of running releases, and up to 2 GiB of others.
        - name: tmp
          emptyDir: { sizeLimit: 10Gi }
        {{- range splitList "," $apps }}
        {{- include "holdfast.secretVolume" (list $ (printf "app-%s" .) (printf "app-%s" .)) | nindent 8 }}
        {{- end }}
{{- if .Values.runners.autoscaling.maxReplicas }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- $metadata | nindent 2 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: {{ include "holdfast.name" . }}-runner }
  minReplicas: {{ .Values.runners.replicas }}
  maxReplicas: {{ .Values.runners.autoscaling.maxReplicas }}
  metrics:
    - type: Pods
      pods:
        metric: { name: holdfast_runner_memory_wanted_bytes }
        target: { type: AverageValue, averageValue: {{ .Values.runners.autoscaling.targetMemory }} }
{{- end }}
{{- end }}
