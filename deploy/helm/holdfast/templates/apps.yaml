{{- if not .Values.restore.location }}
{{- $proxiedPorts := list }}
{{- $openPorts := list (dict "port" "metrics") }}

{{- range .Values.apps }}
{{- $name := printf "%s-app-%s" (include "holdfast.name" $) .name }}
{{- $expose := .expose | default "ClusterIP" }}
{{- $port := include "holdfast.appPort" . }}
{{- if .podSelector }}
{{- $port = "https" }}
{{- else if eq $expose "Ingress" }}
{{- $proxiedPorts = append $proxiedPorts (dict "port" $port) }}
{{- else }}
{{- $openPorts = append $openPorts (dict "port" $port) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (list $ $name "app") | nindent 2 }}
  {{- with .serviceAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- if has $expose (list "NodePort" "LoadBalancer") }}
  type: {{ $expose }}
  # Otherwise a machine that forwards a connection replaces the visitor's address with its own.
  externalTrafficPolicy: Local
  {{- else }}
  type: ClusterIP
  {{- end }}
  selector: {{ .podSelector | default (include "holdfast.selector" (list $ "runner") | fromYaml) | toJson }}
  ports:
    - { name: https, appProtocol: https, port: 443, targetPort: {{ $port }} }
{{- if eq $expose "Ingress" }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "holdfast.metadata" (list $ $name "app") | nindent 2 }}
  {{- with .ingressAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- with $.Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ quote .host }}]
      {{- with .tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote .host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: { name: {{ $name }}, port: { name: https } }
{{- end }}
{{- end }}

{{- if and $proxiedPorts .Values.ingress.networkPolicy }}
---
# The controller usually shares its subnet with all other pods, whose X-Forwarded-For the apps would believe too.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "holdfast.metadata" (list . (printf "%s-runner" (include "holdfast.name" .)) "runner") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "holdfast.selector" (list . "runner") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: {{ toJson $openPorts }}
    - ports: {{ toJson $proxiedPorts }}
      from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: {{ quote .Values.ingress.controllerNamespace }} }
    # The ports of hosts also serve HTTP, so they are open only within this namespace.
    - from: [{ podSelector: {} }]
{{- end }}
{{- end }}
