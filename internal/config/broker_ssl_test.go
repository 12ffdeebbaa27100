package config

import (
	"slices"
	"strings"
	"testing"
)

// The TLS settings of a secured Kafka broker load, and those that protect nothing are reported.
func TestLoadTLSConfigs(t *testing.T) {
	const secured = `
listeners=SSL://:9093,CONTROLLER://:9094
controller.listener.names=CONTROLLER
listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL
security.inter.broker.protocol=SSL
ssl.keystore.location=/k.jks
ssl.keystore.type=JKS
ssl.protocol=TLS
ssl.endpoint.identification.algorithm=
ssl.secure.random.implementation=SHA1PRNG
listener.name.ssl.ssl.client.auth=required
listener.name.controller.ssl.client.auth=required`
	for file, want := range map[string][]string{
		secured: {"listener.name.controller.ssl.client.auth"},
		"ssl.client.auth=requested\nssl.truststore.location=":                                     {"ssl.client.auth"},
		"admin.ssl.enable=true\nssl.keystore.location=/k\nlistener.name.admin.ssl.key.password=x": nil,
	} {
		_, notices, err := Load(Input{File: []byte(file), FileName: "f"})
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		var unused []string
		for _, n := range notices {
			if strings.Contains(n.Text, "applies to no client listener") {
				unused = append(unused, n.Key)
			}
		}
		if !slices.Equal(unused, want) {
			t.Errorf("%s: unused keys are %v, want %v", file, unused, want)
		}
	}
}
