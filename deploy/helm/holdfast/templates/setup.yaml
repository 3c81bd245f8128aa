{{- /*
Initializes the cluster and grants permissions. Every command can be repeated.

This is not a hook, because `helm install --wait` and GitOps tools run a post-install hook only once the nodes are ready,
which they are only once they are initialized.
*/ -}}

{{- define "holdfast.setupSpec" -}}
backoffLimit: 20
template:
  metadata:
    {{- include "holdfast.podMetadata" (list . .Values.runners "setup") | nindent 4 }}
  spec:
    {{- include "holdfast.pod" (list . .Values.runners) | nindent 4 }}
    restartPolicy: OnFailure
    containers:
      - name: setup
        {{- include "holdfast.container" (list . .Values.runners) | nindent 8 }}
        command: [tini, -g, --, sh, -ec]
        args:
          - |
            grant() { holdfast user grant --timeout 5m "$@"; }
            holdfast init --timeout 10m
            {{- range .Values.apps }}
            grant app-{{ .name }} host:{{ .name }}
              {{- /* Kubernetes turns $$ into $, and the shell takes all except a single quote literally. */}}
              {{- range .permissions }} '{{ . | replace "'" "'\\''" | replace "$" "$$" }}'{{ end }}
            {{- end }}
            {{- with include "holdfast.deployedApps" . }}
            grant runner{{ range splitList "," . }} runner:{{ . }}{{ end }}
            {{- end }}
            {{- if .Values.console.enabled }}
            grant console monitor
            {{- end }}
            {{- if .Values.backup.location }}
            grant saver backup
            {{- end }}
            {{- if .Values.monitoring.enabled }}
            grant prometheus monitor
            {{- end }}
        env:
          {{- include "holdfast.clientEnv" . | nindent 10 }}
        {{- include "holdfast.smallResources" . | nindent 8 }}
        volumeMounts:
          {{- include "holdfast.certsMount" . | nindent 10 }}
    volumes:
      {{- include "holdfast.secretVolume" (list . "certs" "root") | nindent 6 }}
{{- end }}

{{- if not .Values.restore.location }}
{{- $spec := include "holdfast.setupSpec" . }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* A job cannot be changed, so each version of it has its own name. */}}
  {{- include "holdfast.metadata" (list . (printf "%s-setup-%s" (include "holdfast.name" .) (sha256sum $spec | trunc 8)) "setup") | nindent 2 }}
spec:
  {{- $spec | nindent 2 }}
{{- end }}
