apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "caudal.metadata" . | nindent 2 }}
spec:
  # Any two brokers may hold the majority of a partition's replicas.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "caudal.selector" . | nindent 6 }}
