package schema

import "testing"

func TestLoad(t *testing.T) {
	ms, err := Load()
	if err != nil {
		t.Fatal(err)
	}
	keys := 0
	for _, m := range ms {
		if m.Kind == Request && m.Key < FirstOperationKey { // package broker checks that each operation has a row
			keys++
		}
	}
	if keys != 109 {
		t.Errorf("%d APIs, want the 79 keys of the broker listener, 29 for inter-node RPC, and Admin", keys)
	}
}
