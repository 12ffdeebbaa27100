apiVersion: v2
name: jocko
description: A Kafka-compatible broker in one binary
type: application
version: 1.1.0
appVersion: 1.1.0
kubeVersion: ">=1.25.0-0"
keywords: [kafka, streaming]
