package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// secureProduceRow measures a producer that is not a super user. The harness prepares and verifies each run through the
// plaintext listener.
var secureProduceRow = &workload{
	name: "secure-produce", title: "replicated-produce with TLS 1.3, SASL/PLAIN, 10,000 ACLs and encrypted replication",
	placement: free, brokers: 3, tls: true, run: secureProduce,
	config: map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SASL_SSL",
		"ssl.cipher.suites":              tlsConfig["ssl.cipher.suites"],
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                    "User:ANONYMOUS;User:broker",
		"sasl.enabled.mechanisms":        "PLAIN",
		"listener.name.ssl.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required " +
			`username="broker" password="secret" user_broker="secret" user_producer="secret";`,
	},
	configure: func(kind brokers.Kind, opt *brokers.Options) {
		if kind == brokers.Kafka {
			opt.Config["inter.broker.listener.name"] = "SSL"
			opt.Config["sasl.mechanism.inter.broker.protocol"] = "PLAIN"
		}
	},
}

func secureProduce(ctx context.Context, e *env) (values, error) {
	if err := createACLs(ctx, e.broker.Addr, "User:producer"); err != nil {
		return nil, fmt.Errorf("create ACLs: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(e.broker.CA.Certificate)
	b := bulk{addr: e.broker.TLSAddr, valueSize: 1024, batchBytes: 128 << 10, ackMode: idempotent, security: []kgo.Opt{
		kgo.DialTLSConfig(&tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}),
		kgo.SASL(plain.Auth{User: "producer", Pass: "secret"}.AsMechanism()),
	}}
	return b.run(ctx, e)
}
