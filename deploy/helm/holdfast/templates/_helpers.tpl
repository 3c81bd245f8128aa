{{/* What the names of all resources begin with. */}}
{{- define "holdfast.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* The templates that describe one component take a list: the root context, and the component's name. */}}

{{- define "holdfast.selector" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ include "holdfast.name" (first .) | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Pods do not get these labels, so that a new version of the chart does not restart them without need. */}}
{{- define "holdfast.labels" -}}
{{- $ := first . -}}
{{ include "holdfast.selector" . }}
app.kubernetes.io/managed-by: {{ $.Release.Service }}
helm.sh/chart: {{ printf "%s-%s" $.Chart.Name $.Chart.Version | replace "+" "_" }}
{{- end }}

{{/* Takes the root context, the resource's name, and its component. */}}
{{- define "holdfast.metadata" -}}
name: {{ index . 1 }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "holdfast.labels" (list (first .) (last .)) | nindent 2 }}
{{- end }}

{{/* The addresses of the first nodes, separated by commas. Takes the root context, a number of nodes, and a port. */}}
{{- define "holdfast.addresses" -}}
{{- $ := first . -}}
{{- $port := last . -}}
{{- $name := include "holdfast.name" $ -}}
{{- range $ordinal := until (int (min (index . 1) $.Values.nodes.replicas)) -}}
{{ if $ordinal }},{{ end }}{{ $name }}-{{ $ordinal }}.{{ $name }}.{{ $.Release.Namespace }}.svc:{{ $port }}
{{- end -}}
{{- end }}

{{/* The names of the apps that the runners host, separated by commas. */}}
{{- define "holdfast.deployedApps" -}}
{{- $names := list -}}
{{- range .Values.apps }}{{ if not .podSelector }}{{ $names = append $names .name }}{{ end }}{{ end -}}
{{ join "," $names }}
{{- end }}

{{/*
The name of an app's port on the runners. Its number changes with the list of apps, and a Service finds a named port
in old and new pods alike. A port's name is too short for that of the app.
*/}}
{{- define "holdfast.appPort" -}}
app-{{ sha256sum .name | trunc 11 }}
{{- end }}

{{/* Takes the root context, the values of `nodes` or `runners`, and the pod's component. */}}
{{- define "holdfast.podMetadata" -}}
{{- $values := index . 1 -}}
labels:
  {{- include "holdfast.selector" (list (first .) (last .)) | nindent 2 }}
  {{- with $values.podLabels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with $values.podAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{/*
What all pods have in common. Takes the root context, and the values of `nodes` or `runners`. A pod that uses the bucket
of the backups also passes backup.serviceAccountName.
*/}}
{{- define "holdfast.pod" -}}
{{- $ := first . -}}
{{- $values := index . 1 -}}
{{- $account := slice . 2 | first -}}
{{- if and (not $account) ($.Values.serviceAccount).create -}}
{{- $account = include "holdfast.name" $ -}}
{{- end -}}
{{- with $account -}}
serviceAccountName: {{ quote . }}
# Kubernetes copies the name into this older field and back. Unless Helm manages both, it can never remove the name.
serviceAccount: {{ quote . }}
{{ end -}}
automountServiceAccountToken: false
enableServiceLinks: false
# Node cannot exit during a DNS lookup, which by default waits ten seconds for an unresponsive name server.
dnsConfig:
  options: [{ name: timeout, value: "1" }]
securityContext:
  runAsNonRoot: true
  {{- if not $.Values.omitUserId }}
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with $.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with $values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with $values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with $values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* What all containers have in common. Takes the root context, and the values of `nodes` or `runners`. */}}
{{- define "holdfast.container" -}}
{{- $image := (first .).Values.image -}}
image: {{ printf "%s:%s" $image.repository (last .).tag | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* Takes a list of constraints, and the fields that the chart adds to each. */}}
{{- define "holdfast.spread" -}}
{{- $defaults := dict "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" -}}
{{- $added := last . -}}
topologySpreadConstraints:
  {{- range first . }}
  - {{ merge (dict) . $added $defaults | toJson }}
  {{- end }}
{{- end }}

{{/* Spreads a component over zones, and over machines, as the values of `nodes` say. */}}
{{- define "holdfast.nodePlacement" -}}
{{- $selector := dict "matchLabels" (include "holdfast.selector" . | fromYaml) -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
affinity:
  podAntiAffinity:
    {{- if eq (first .).Values.nodes.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ toJson $term }} }]
    {{- end }}
{{- $zones := list (dict "topologyKey" "topology.kubernetes.io/zone") }}
{{- $constraints := (first .).Values.nodes.topologySpreadConstraints | default $zones }}
{{ include "holdfast.spread" (list $constraints (dict "labelSelector" $selector)) }}
{{- end }}

{{- define "holdfast.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.nodes.storageClassName }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ .Values.nodes.storageSize }} }
{{- end }}

{{/* The volume of the Secret RELEASE-NAME. Takes the root context, the volume's name, and NAME. */}}
{{- define "holdfast.secretVolume" -}}
- name: {{ index . 1 }}
  secret: { secretName: {{ include "holdfast.name" (first .) }}-{{ last . }}, defaultMode: 288 } # 0440
{{- end }}

{{/* A subPath would keep a renewed certificate from reaching the running pod. */}}
{{- define "holdfast.certsMount" -}}
- { name: certs, mountPath: /etc/holdfast/certs, readOnly: true }
{{- end }}

{{- define "holdfast.clientEnv" -}}
- { name: HOLDFAST_CERTS, value: /etc/holdfast/certs }
- { name: HOLDFAST_ENDPOINTS, value: {{ include "holdfast.addresses" (list . 3 7400) | quote }} }
{{- end }}

{{- define "holdfast.smallResources" -}}
resources:
  requests: { cpu: 50m, memory: 256Mi }
  limits: { memory: 512Mi }
{{- end }}

{{/*
An init container that waits until the setup job has given the pod's user a permission. Without it, the pod would crash
until then, and Kubernetes would wait ever longer to restart it. Takes the root context, and a list of permissions.
*/}}
{{- define "holdfast.waitForSetup" -}}
{{- $ := first . -}}
- name: wait-for-setup
  {{- include "holdfast.container" (list $ $.Values.runners) | nindent 2 }}
  command: [tini, -g, --, bash, -c]
  args:
    - |
      is_granted() {
        granted=$(holdfast auth whoami --timeout 30s) || return
        for permission; do
          [[ "$granted " == *" $permission "* ]] || { echo "waiting for $permission"; return 1; }
        done
      }
      until is_granted {{ join " " (last .) }}; do sleep 3; done
  env:
    {{- include "holdfast.clientEnv" $ | nindent 4 }}
  {{- include "holdfast.smallResources" $ | nindent 2 }}
  volumeMounts:
    {{- include "holdfast.certsMount" $ | nindent 4 }}
{{- end }}

{{/* The pod of the continuous backup and of the daily one. Its container comes last, so that each can add to it. */}}
{{- define "holdfast.backupPod" -}}
{{ include "holdfast.pod" (list . .Values.runners .Values.backup.serviceAccountName) }}
volumes:
  {{- include "holdfast.secretVolume" (list . "certs" "saver") | nindent 2 }}
  {{- include "holdfast.secretVolume" (list . "key" "backup-key") | nindent 2 }}
initContainers:
  {{- include "holdfast.waitForSetup" (list . (list "backup")) | nindent 2 }}
containers:
  - name: backup
    {{- include "holdfast.container" (list . .Values.runners) | nindent 4 }}
    {{- with .Values.backup.credentialsSecret }}
    envFrom: [{ secretRef: { name: {{ quote . }} } }]
    {{- end }}
    env:
      {{- include "holdfast.clientEnv" . | nindent 6 }}
      - { name: HOLDFAST_BACKUP_KEY, value: /etc/holdfast/key/backup.key }
      - { name: BACKUP_LOCATION, value: {{ quote .Values.backup.location }} }
    resources: {{ toJson .Values.backup.resources }}
    volumeMounts:
      {{- include "holdfast.certsMount" . | nindent 6 }}
      - { name: key, mountPath: /etc/holdfast/key, readOnly: true }
{{- end }}
