package client

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestParsePartitionName(t *testing.T) {
	for name, want := range map[string]protocol.TopicPartition{
		"orders-3": {Topic: "orders", Partition: 3}, "logs-1-0": {Topic: "logs-1"}, "a--1": {Topic: "a-", Partition: 1},
	} {
		if got, ok := ParsePartitionName(name); got != want || !ok {
			t.Errorf("%s: got %+v, %v", name, got, ok)
		}
	}
	for _, name := range []string{"", "orders", "orders-", "-3", "logs-01", "a-+1", "a-2147483648", "a-b"} {
		if got, ok := ParsePartitionName(name); ok {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
