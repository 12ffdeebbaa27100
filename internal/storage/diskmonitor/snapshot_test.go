package diskmonitor

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

func TestPerBrokerDefaultDoesNotRemoveProtection(t *testing.T) {
	img, _, err := metadata.Empty().Apply([]metadata.Record{
		&protocol.TopicRecord{Name: "fortnight", TopicId: protocol.UUID{1}},
		&protocol.TopicRecord{Name: "default", TopicId: protocol.UUID{2}},
		&protocol.ConfigRecord{
			ResourceType: metadata.TopicResource, ResourceName: "fortnight", Name: "retention.ms", Value: new("1209600000"),
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	month := map[string]string{"log.retention.ms": "2592000000"}
	for _, test := range []struct {
		topic              string
		perBroker, cluster map[string]string
		want               retention.Protection
	}{
		{"fortnight", month, nil, retention.LongRetention},
		{"fortnight", nil, month, ""},
		{"default", month, nil, ""},
	} {
		broker := config.NewBroker(nil).WithDynamic(test.perBroker, test.cluster)
		if got := newTopicPolicy(img, broker, img.Topic(test.topic)).policy.Protection; got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
