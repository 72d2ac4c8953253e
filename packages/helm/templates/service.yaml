apiVersion: v1
kind: Service
metadata:
  {{- include "caudal.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # Brokers must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "caudal.selector" . | nindent 4 }}
  ports:
    - {name: grpc, port: 7171}
    - {name: peer, port: 7172}
    - {name: http, port: 7173}
    - {name: registry, port: 7174}
    - {name: kafka, port: 9092}
