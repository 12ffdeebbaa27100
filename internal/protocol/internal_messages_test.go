package protocol_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestInternalMessages round-trips the Jocko-specific messages, which no other library implements.
func TestInternalMessages(t *testing.T) {
	for _, k := range protocol.Keys() {
		if !k.IsInternal() {
			continue
		}
		for _, response := range []bool{false, true} {
			for seed := range uint64(seedsPerMessage) {
				m, again := newMessage(k, response), newMessage(k, response)
				newFiller(seed).fill(reflect.ValueOf(m).Elem())
				in := encode(m, k.MaxVersion())
				if err := again.Decode(protocol.NewDecoder(in), k.MaxVersion()); err != nil {
					t.Fatalf("%v response=%t: %v", k, response, err)
				}
				if out := encode(again, k.MaxVersion()); !bytes.Equal(in, out) {
					t.Fatalf("%v response=%t:\n%x\n%x", k, response, in, out)
				}
			}
		}
	}
}
