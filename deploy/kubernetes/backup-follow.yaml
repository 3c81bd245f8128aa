# Backs up every change, for point-in-time restore. It shares the secrets of backup.yaml, which also prunes.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-backup-follow
  labels: { app.kubernetes.io/name: holdfast-backup-follow }
spec:
  selector: { app.kubernetes.io/name: holdfast-backup-follow }
  ports:
    - { name: metrics, port: 7950 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast-backup-follow
  labels: { app.kubernetes.io/name: holdfast-backup-follow }
spec:
  # Two pods may overlap during an update, because backups need no lock.
  replicas: 1
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast-backup-follow }
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast-backup-follow }
    spec:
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
          args: [backup, create, $(BACKUP_LOCATION), --follow, --metrics=0.0.0.0:7950]
          ports:
            - { name: metrics, containerPort: 7950 }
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
