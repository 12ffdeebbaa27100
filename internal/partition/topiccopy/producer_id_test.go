package topiccopy

import (
	"testing"

	"github.com/zeebo/xxh3"
)

func TestProducerIDMappingNeverChanges(t *testing.T) {
	if id := MapProducerID(xxh3.HashString("cluster"), 1000); id != 7242530116732441215 {
		t.Errorf("got %d", id)
	}
}
