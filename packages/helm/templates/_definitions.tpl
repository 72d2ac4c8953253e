{{/* The name of the StatefulSet, from which all other names derive. A StatefulSet's name has at most 52 characters, because labels of its pods add a hash. */}}
{{- define "caudal.name" -}}
{{- $name := ternary .Release.Name (printf "%s-caudal" .Release.Name) (contains "caudal" .Release.Name) -}}
{{- if or (gt (len $name) 52) (not (regexMatch "^[a-z][-a-z0-9]*$" $name)) -}}
{{- fail (printf "%s cannot name a Service and a StatefulSet: it must begin with a letter, contain no dot and have at most 52 characters; choose another release name" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* The DNS name of the headless Service. Each pod's name is a subdomain of it. */}}
{{- define "caudal.domain" -}}
{{ include "caudal.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The value of tls.hosts: the names of both Services, and tlsHosts. */}}
{{- define "caudal.tlsHosts" -}}
{{- $hosts := list -}}
{{- range $name := list (include "caudal.name" .) (print (include "caudal.name" .) "-client") -}}
{{- $qualified := printf "%s.%s" $name $.Release.Namespace -}}
{{- $hosts = concat $hosts (list $name $qualified (print $qualified ".svc") (print $qualified ".svc." $.Values.clusterDomain)) -}}
{{- end -}}
{{- concat $hosts (.Values.tlsHosts | default list) | join "," -}}
{{- end }}

{{- define "caudal.selector" -}}
app.kubernetes.io/name: caudal
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "caudal.labels" -}}
{{ include "caudal.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: caudal-{{ .Chart.Version }}
{{- end }}

{{- define "caudal.metadata" -}}
name: {{ include "caudal.name" . }}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "caudal.labels" . | nindent 2 }}
{{- end }}

{{/* The first three pods, so that adding brokers does not restart the others. */}}
{{- define "caudal.seeds" -}}
{{- range $ordinal := until (int (min 3 .Values.replicaCount)) -}}
{{ if $ordinal }},{{ end }}{{ include "caudal.name" $ }}-{{ $ordinal }}.{{ include "caudal.domain" $ }}
{{- end -}}
{{- end }}

{{/*
Arguments for a list of a key prefix and a map of settings. toJson keeps large numbers out of exponent notation, and $$ keeps
Kubernetes from expanding $(NAME).
*/}}
{{- define "caudal.settings" -}}
{{- $prefix := first . -}}
{{- range $key, $value := last . -}}
{{- if kindIs "map" $value -}}
{{- include "caudal.settings" (list (print $prefix $key ".") $value) -}}
{{- else if not (kindIs "invalid" $value) -}}
{{- $text := toJson $value -}}
{{- if kindIs "string" $value }}{{ $text = $value }}{{ else if kindIs "slice" $value }}{{ $text = join "," $value }}{{ end }}
- {{ printf "--set=%s%s=%s" $prefix $key $text | replace "$" "$$" | quote }}
{{- end -}}
{{- end -}}
{{- end }}
