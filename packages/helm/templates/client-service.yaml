{{- /* One address for gRPC and HTTP clients. Kafka clients need a route to every broker. */ -}}
{{- $service := .Values.clientService | default dict -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "caudal.name" . }}-client
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "caudal.labels" . | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  selector:
    {{- include "caudal.selector" . | nindent 4 }}
  ports:
    - {name: grpc, port: 7171, appProtocol: tcp}
