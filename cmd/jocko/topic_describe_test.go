package main

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func TestPartitionState(t *testing.T) {
	one, end := []int32{1}, new(int64)
	for want, p := range map[string]client.Partition{
		"ok":               {Leader: 1, Replicas: one, ISR: one, End: end},
		"under-replicated": {Leader: 1, Replicas: []int32{1, 2}, ISR: one, End: end},
		"no leader":        {Leader: -1, Replicas: one},
		"unavailable":      {Leader: 1, Replicas: one, ISR: one},
	} {
		if got := partitionState(&p); got != want {
			t.Errorf("%+v: %s, want %s", p, got, want)
		}
	}
}
