package mirror

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Only Kafka has tiered topics, so a simulated source cannot show this.
func TestPlanNeverClaimsThatTieredTopicsFit(t *testing.T) {
	for available, wantRequired := range map[int64]int64{100: -1, -1: -1, 20: 30} {
		var p planner
		p.Plan.Topics = []protocol.ManageMirrorResponsePlannedTopic{{Name: "local", Bytes: 10}, {Name: "tiered", Bytes: 20}}
		p.Plan.RequiredBytes = 30
		p.Plan.AvailableBytes = available
		p.checkTiered([]*topicCopy{{name: "local"}, {name: "tiered", isTiered: true}})
		if p.Plan.RequiredBytes != wantRequired || p.Plan.Topics[0].Bytes != 10 || p.Plan.Topics[1].Bytes != -1 || len(p.Notes) != 1 {
			t.Errorf("with %d bytes available: plan %+v, notes %q", available, p.Plan, p.Notes)
		}
	}
}
