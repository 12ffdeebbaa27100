package schema

import "testing"

func TestLoad(t *testing.T) {
	ms, err := Load()
	if err != nil {
		t.Fatal(err)
	}
	keys := 0
	for _, m := range ms {
		if m.Kind == Request {
			keys++
		}
	}
	if keys != 134 {
		t.Errorf("%d requests, want Kafka's 79 for the broker listener, 28 for inter-node RPC, and Admin with its 26 operations", keys)
	}
}
