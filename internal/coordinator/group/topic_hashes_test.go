package group

import (
	"fmt"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

func TestTopicHashesDropDeletedTopics(t *testing.T) {
	var h topicHashes
	for i := range 1000 {
		img := *metadata.NewStore().Image() // a new image without the earlier topics
		h.setImage(&img)
		h.topic(&metadata.Topic{Name: fmt.Sprint("t", i)}, &img)
	}
	if len(h.known) > 16 {
		t.Errorf("%d hashes of deleted topics are cached, want at most 16", len(h.known))
	}
}
