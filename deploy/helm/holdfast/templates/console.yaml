{{- if and .Values.console.enabled (not .Values.restore.location) }}
{{- $metadata := include "holdfast.metadata" (list . (printf "%s-console" (include "holdfast.name" .)) "console") }}
{{- $selector := include "holdfast.selector" (list . "console") }}
apiVersion: v1
kind: Service
metadata:
  {{- $metadata | nindent 2 }}
spec:
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - { name: https, appProtocol: https, port: 7700 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- $metadata | nindent 2 }}
spec:
  replicas: 1
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      {{- include "holdfast.podMetadata" (list . .Values.runners "console") | nindent 6 }}
    spec:
      {{- include "holdfast.pod" (list . .Values.runners) | nindent 6 }}
      initContainers:
        {{- include "holdfast.waitForSetup" (list . (list "monitor")) | nindent 8 }}
      containers:
        - name: console
          {{- include "holdfast.container" (list . .Values.runners) | nindent 10 }}
          args: [console, --listen=0.0.0.0:7700]
          env:
            {{- include "holdfast.clientEnv" . | nindent 12 }}
          ports:
            - { name: https, containerPort: 7700 }
          # Pages need a login, and the console must stay reachable while the cluster is not.
          readinessProbe:
            httpGet: { scheme: HTTPS, port: https, path: /assets/console.css }
            periodSeconds: 5
            timeoutSeconds: 5
          {{- include "holdfast.smallResources" . | nindent 10 }}
          volumeMounts:
            {{- include "holdfast.certsMount" . | nindent 12 }}
      volumes:
        {{- include "holdfast.secretVolume" (list . "certs" "console") | nindent 8 }}
{{- end }}
