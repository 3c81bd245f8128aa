# A daily full backup, kept for a week. It needs three secrets: see docs/guides/deploy.md.
apiVersion: batch/v1
kind: CronJob
metadata:
  # The alerts look for this name.
  name: holdfast-backup
  labels: { app.kubernetes.io/name: holdfast-backup }
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that hangs must not block the next one.
      activeDeadlineSeconds: 82800
      template:
        metadata:
          labels: { app.kubernetes.io/name: holdfast-backup }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: holdfast
              command: [tini, -g, --, sh, -ec]
              args:
                - |
                  holdfast backup create "$BACKUP_LOCATION" --full
                  holdfast backup prune "$BACKUP_LOCATION" --retention 7d
              # BACKUP_LOCATION and the AWS variables.
              envFrom: [{ secretRef: { name: holdfast-backup } }]
              env:
                - name: NAMESPACE
                  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
                - { name: DOMAIN, value: "holdfast.$(NAMESPACE).svc" }
                - { name: HOLDFAST_CERTS, value: /etc/holdfast/certs }
                - { name: HOLDFAST_BACKUP_KEY, value: /etc/holdfast/key/backup.key }
                - name: HOLDFAST_ENDPOINTS
                  value: holdfast-0.$(DOMAIN):7400,holdfast-1.$(DOMAIN):7400,holdfast-2.$(DOMAIN):7400
              resources:
                requests: { cpu: 500m, memory: 1Gi }
                limits: { memory: 1Gi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: certs, mountPath: /etc/holdfast/certs, readOnly: true }
                - { name: key, mountPath: /etc/holdfast/key, readOnly: true }
          volumes:
            - name: certs
              secret: { secretName: holdfast-backup-certs, defaultMode: 288 } # 0440
            - name: key
              secret: { secretName: holdfast-backup-key, defaultMode: 288 }
