apiVersion: v2
name: jocko
description: A Kafka-compatible broker in one binary
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.25.0-0"
keywords: [kafka, streaming]
sources: [https://github.com/travisjeffery/jocko]
