package main

import "github.com/travisjeffery/jocko/interop/brokers"

// brokerVariant is a broker implementation with a configuration.
type brokerVariant struct {
	title  string
	kind   brokers.Kind
	config map[string]string
	tls    bool // needs a TLS listener
}

// The names of the variants.
const (
	jocko          = "jocko"
	jockoCaching   = "jocko-caching"
	kafka          = "kafka"
	kafkaFlushing  = "kafka-flushing"
	kafkaSSL       = "kafka-ssl"
	jockoPlaintext = "jocko-plaintext"
)

// brokerVariants includes both brokers with the other's defaults: Jocko encrypts replication and flushes each write, and Kafka does
// neither.
var brokerVariants = map[string]brokerVariant{
	jocko:         {title: "Jocko", kind: brokers.Jocko},
	kafka:         {title: "Kafka", kind: brokers.Kafka},
	jockoCaching:  {title: "Jocko with write caching", kind: brokers.Jocko, config: map[string]string{"log.write.caching": "true"}},
	kafkaFlushing: {title: "Kafka with flushes", kind: brokers.Kafka, config: map[string]string{"log.flush.interval.messages": "1"}},
	kafkaSSL: {title: "Kafka with SSL replication", kind: brokers.Kafka, tls: true, config: map[string]string{
		"inter.broker.listener.name": "SSL",
		"ssl.enabled.protocols":      "TLSv1.3",
		"ssl.cipher.suites":          "TLS_AES_128_GCM_SHA256",
		"ssl.client.auth":            "required",
	}},
	jockoPlaintext: {title: "Jocko with unencrypted replication", kind: brokers.Jocko, config: map[string]string{
		"cluster.replication.encryption": "false",
	}},
}
