{{- /* The rules that values.schema.json cannot express, or not with a message that says what to do. */ -}}

{{- $_ := required "image.repository is missing; set it to your image, as in registry.example.org/holdfast" .Values.image.repository }}
{{- $_ = required (printf "nodes.tag is missing; set it to the image's tag, as in %s" .Chart.AppVersion) .Values.nodes.tag }}
{{- $_ = required (printf "runners.tag is missing; set it to the image's tag, as in %s" .Chart.AppVersion) .Values.runners.tag }}

{{- $name := include "holdfast.name" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,27}$" $name) }}
{{- fail (printf "the release's name is %q; expected a letter and at most 27 more letters, digits or dashes, because it begins the names of Services; choose another, or set fullnameOverride" $name) }}
{{- end }}

{{- $selector := include "holdfast.selector" (list . "any") | fromYaml }}
{{- range $group := list "nodes" "runners" }}
{{- range $label, $_ := (index $.Values $group).podLabels }}
{{- if hasKey $selector $label }}
{{- fail (printf "%s.podLabels has %s, by which the chart selects its pods; remove it" $group $label) }}
{{- end }}
{{- end }}
{{- end }}

{{- if eq (toString .Values.enabled) "false" }}
{{- fail "enabled is false, but only a parent chart can turn this one off; give its dependency a condition, as in `condition: holdfast.enabled`" }}
{{- end }}

{{- with .Values.serviceAccount }}
{{- if and .annotations (not .create) }}
{{- fail "serviceAccount.annotations is set, but no service account would get them; set serviceAccount.create to true" }}
{{- end }}
{{- end }}

{{- $nodeVersion := regexFind "^v?\\d+\\.\\d+\\." .Values.nodes.tag }}
{{- $runnerVersion := regexFind "^v?\\d+\\.\\d+\\." .Values.runners.tag }}
{{- if and $nodeVersion $runnerVersion (semverCompare (printf ">%s0" $nodeVersion) (printf "%s0" $runnerVersion)) }}
{{- fail (printf "runners.tag is %s, but nodes.tag is only %s; upgrade the nodes first" .Values.runners.tag .Values.nodes.tag) }}
{{- end }}

{{- with .Values.runners }}
{{- if and .autoscaling.maxReplicas (lt (int .autoscaling.maxReplicas) (int .replicas)) }}
{{- fail (printf "runners.autoscaling.maxReplicas is %v; expected 0, or at least runners.replicas, which is %v" .autoscaling.maxReplicas .replicas) }}
{{- end }}
{{- end }}

{{- $names := list }}
{{- range .Values.apps }}
{{- if has .name $names }}
{{- fail (printf "apps lists %s twice; give each app its own name" .name) }}
{{- end }}
{{- $names = append $names .name }}
{{- if eq (.expose | default "") "Ingress" }}
{{- if not .host }}
{{- fail (printf "the app %s has an Ingress, but no host; set its public name, as in %s.example.com" .name .name) }}
{{- end }}
{{- if not .podSelector }}
{{- if not $.Values.ingress.trustedProxies }}
{{- fail (printf "the app %s has an Ingress, but ingress.trustedProxies is empty; list the subnets from which the controller connects, or all visitors would share its address" .name) }}
{{- end }}
{{- if and $.Values.ingress.networkPolicy (not $.Values.ingress.controllerNamespace) }}
{{- fail (printf "the app %s has an Ingress, but ingress.controllerNamespace is missing; name the controller's namespace, so that no other can forge a visitor's address" .name) }}
{{- end }}
{{- end }}
{{- else if or .tlsSecret .ingressAnnotations }}
{{- fail (printf "the app %s has tlsSecret or ingressAnnotations, but no Ingress; set its expose to Ingress" .name) }}
{{- end }}
{{- end }}

{{- with .Values.restore }}
{{- if and (or .location .at .name) (not (and .location .at .name)) }}
{{- fail "a restore needs all of restore.location, restore.at and restore.name" }}
{{- end }}
{{- if and .location (eq (trimSuffix "/" .location) (trimSuffix "/" $.Values.backup.location)) }}
{{- fail (printf "backup.location and restore.location are both %s; give the new cluster a backup.location of its own" .location) }}
{{- end }}
{{- end }}
