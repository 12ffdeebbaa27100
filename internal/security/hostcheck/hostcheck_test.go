package hostcheck

import "testing"

func TestAllows(t *testing.T) {
	rule := Rule{Hosts: []string{"Kafka.example.com:9092", ":9680"}}
	for want, headers := range map[bool][]string{
		true: {
			"localhost", "LOCALHOST.:19680", "kafka.localhost", "127.0.0.1:9680", "[::1]:9680", "[::1]", "10.1.2.3:80",
			"host.docker.internal:9680", "kafka.example.com", "kafka.example.com.:443",
		},
		false: {"other.example", "other.example:9680", "localhost.example", "notlocalhost", "127.0.0.1.example", "a.kafka.example.com"},
	} {
		for _, header := range headers {
			if got := rule.Allows(header); got != want {
				t.Errorf("%q: got %v, want %v", header, got, want)
			}
		}
	}
	if !(Rule{Hosts: []string{"*"}}).Allows("other.example") {
		t.Error("* does not allow every name")
	}
}
