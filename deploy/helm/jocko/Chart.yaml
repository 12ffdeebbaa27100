apiVersion: v2
name: jocko
description: A Kafka-compatible broker in one binary
type: application
version: 1.0.0-rc.2
appVersion: 1.0.0-rc.2
kubeVersion: ">=1.25.0-0"
keywords: [kafka, streaming]
