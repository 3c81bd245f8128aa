{{- if and .Values.monitoring.enabled (not .Values.restore.location) }}
{{- $release := include "holdfast.name" . }}
{{- $cluster := printf "%s/%s" .Release.Namespace $release }}

{{- /* The alerts tell processes apart by the first word of `job`. `service` is a name in the pods' certificate. */}}
{{- $targets := list (dict "component" "node" "job" "holdfast" "service" $release) }}
{{- if include "holdfast.deployedApps" . }}
{{- $targets = append $targets (dict "component" "runner" "job" "app-runners" "service" (printf "%s-runner" $release)) }}
{{- end }}
{{- if .Values.backup.location }}
{{- $targets = append $targets (dict "component" "backup-follow" "job" "backup-follow" "service" (printf "%s-backup-follow" $release)) }}
{{- end }}
{{- range .Values.apps }}
{{- if .podSelector }}
{{- $targets = append $targets (dict "selector" .podSelector "job" "app-hosts" "service" (printf "%s-app-%s" $release .name)) }}
{{- end }}
{{- end }}

{{- $labels := mergeOverwrite (include "holdfast.labels" (list . "monitoring") | fromYaml) .Values.monitoring.labels }}
{{- range $targets }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .service }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{ .selector | default (include "holdfast.selector" (list $ .component) | fromYaml) | toJson }}
  podMetricsEndpoints:
    - port: metrics
      scheme: https
      interval: 15s
      tlsConfig:
        serverName: {{ .service }}.{{ $.Release.Namespace }}.svc
        ca: { secret: { name: {{ $release }}-prometheus, key: ca.crt } }
        cert: { secret: { name: {{ $release }}-prometheus, key: tls.crt } }
        keySecret: { name: {{ $release }}-prometheus, key: tls.key }
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ .job }}/{{ $cluster }} }
        - { action: replace, targetLabel: holdfast_cluster, replacement: {{ $cluster }} }
{{- end }}

{{- /* In the repository, alerts.yaml is a link to deploy/monitoring. `helm package` stores the file itself. */}}
{{- $text := .Files.Get "alerts.yaml" | replace `"default"` (quote $cluster) }}
{{- /* The chart cannot label the series of kube-state-metrics, so it selects its cron job by name. */}}
{{- $cronJob := printf "cronjob=%q,namespace=%q" (printf "%s-backup" $release) .Release.Namespace }}
{{- $labelled := printf "successful_time{holdfast_cluster=%q}" $cluster }}
{{- $alerts := $text | replace $labelled (printf "successful_time{%s}" $cronJob) | fromYaml }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $release }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  groups:
    {{- range required "the chart lacks alerts.yaml; copy it with its links resolved, as `cp -L` does" $alerts.groups }}
    - name: {{ .name }}
      rules:
        {{- range .rules }}
        {{- /* Without the chart's backups, its job would always be reported as missing. */}}
        {{- if or $.Values.backup.location (not (contains $cronJob .expr)) }}
        {{- /* An AlertmanagerConfig receives only alerts with its namespace, which aggregations drop. */}}
        {{- $_ := set .labels "namespace" $.Release.Namespace }}
        {{- list . | toYaml | nindent 8 }}
        {{- end }}
        {{- end }}
    {{- end }}
{{- end }}
