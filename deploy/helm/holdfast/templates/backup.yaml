{{- if and .Values.backup.location (not .Values.restore.location) }}
{{- $metadata := include "holdfast.metadata" (list . (printf "%s-backup-follow" (include "holdfast.name" .)) "backup-follow") }}
{{- $selector := include "holdfast.selector" (list . "backup-follow") }}
apiVersion: v1
kind: Service
metadata:
  {{- $metadata | nindent 2 }}
spec:
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - { name: metrics, port: 7950 }
---
# Backs up every change, for point-in-time restore.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- $metadata | nindent 2 }}
spec:
  # Two pods may overlap during an update, because backups need no lock.
  replicas: 1
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      {{- include "holdfast.podMetadata" (list . .Values.runners "backup-follow") | nindent 6 }}
    spec:
      {{- include "holdfast.backupPod" . | nindent 6 }}
          args: [backup, create, $(BACKUP_LOCATION), --follow, --metrics=0.0.0.0:7950]
          ports:
            - { name: metrics, containerPort: 7950 }
          readinessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /livez }
            periodSeconds: 5
            timeoutSeconds: 5
---
# Takes a full backup, and deletes the old ones.
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "holdfast.metadata" (list . (printf "%s-backup" (include "holdfast.name" .)) "backup") | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that hangs must not block that of the next day.
      activeDeadlineSeconds: 82800
      template:
        metadata:
          {{- include "holdfast.podMetadata" (list . .Values.runners "backup") | nindent 10 }}
        spec:
          restartPolicy: Never
          {{- include "holdfast.backupPod" . | nindent 10 }}
              command: [tini, -g, --, sh, -ec]
              args:
                - |
                  holdfast backup create "$BACKUP_LOCATION" --full
                  holdfast backup prune "$BACKUP_LOCATION" --retention {{ .Values.backup.retention }}
{{- end }}
