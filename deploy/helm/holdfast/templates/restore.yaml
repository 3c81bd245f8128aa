{{- /*
Fills the volume claims that the StatefulSet will adopt. No node runs while `restore` is set, so it cannot be left in
the values. As an init container, it would give a node that has lost its volume its old identity with old data.
*/ -}}
{{- if .Values.restore.location }}
{{- range $ordinal := until (int .Values.nodes.replicas) }}
{{- $claim := printf "data-%s-%d" (include "holdfast.name" $) $ordinal }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "holdfast.metadata" (list $ $claim "node") | nindent 2 }}
  # The claim must outlive this step, with Helm, Argo CD and Flux alike.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  {{- include "holdfast.claimSpec" $ | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "holdfast.metadata" (list $ (printf "%s-restore-%d" (include "holdfast.name" $) $ordinal) "restore") | nindent 2 }}
spec:
  backoffLimit: 2
  template:
    metadata:
      {{- include "holdfast.podMetadata" (list $ $.Values.nodes "restore") | nindent 6 }}
    spec:
      {{- include "holdfast.pod" (list $ $.Values.nodes $.Values.backup.serviceAccountName) | nindent 6 }}
      # A volume may stay in the zone or on the machine of the first pod that uses it.
      {{- include "holdfast.nodePlacement" (list $ "restore") | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: restore
          {{- include "holdfast.container" (list $ $.Values.nodes) | nindent 10 }}
          args:
            - backup
            - restore
            - {{ quote $.Values.restore.location }}
            - {{ printf "--at=%s" $.Values.restore.at | quote }}
            - {{ printf "--name=%s" $.Values.restore.name | quote }}
            - --backup-key=/etc/holdfast/key/backup.key
            - --data-dir=/var/lib/holdfast/data
            - --peers={{ include "holdfast.addresses" (list $ $.Values.nodes.replicas 7500) }}
            - --node={{ add1 $ordinal }}
          {{- with $.Values.backup.credentialsSecret }}
          envFrom: [{ secretRef: { name: {{ quote . }} } }]
          {{- end }}
          resources: {{ toJson $.Values.nodes.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            - { name: key, mountPath: /etc/holdfast/key, readOnly: true }
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: {{ $claim }} }
        {{- include "holdfast.secretVolume" (list $ "key" "backup-key") | nindent 8 }}
{{- end }}
{{- end }}
