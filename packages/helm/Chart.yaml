apiVersion: v2
name: caudal
description: A replicated, Kafka-compatible log broker
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.23.0-0"
