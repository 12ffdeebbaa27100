package mirror

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestPlanNeverClaimsThatTieredTopicsFit(t *testing.T) {
	for available, wantRequired := range map[int64]int64{100: -1, -1: -1, 20: 30} {
		var p planner
		p.Plan.Topics = []protocol.MirrorPlanTopic{{Name: "local", Bytes: 10}, {Name: "tiered", Bytes: 20}}
		p.Plan.RequiredBytes = 30
		p.Plan.AvailableBytes = available
		p.checkTiered([]*topicCopy{{name: "local"}, {name: "tiered", isTiered: true}})
		if p.Plan.RequiredBytes != wantRequired || p.Plan.Topics[0].Bytes != 10 || p.Plan.Topics[1].Bytes != -1 || len(p.Notes) != 1 {
			t.Errorf("with %d bytes available: plan %+v, notes %q", available, p.Plan, p.Notes)
		}
	}
}

func TestTieredCopyOfATieredTopicFits(t *testing.T) {
	var p planner
	p.Plan.Topics = []protocol.MirrorPlanTopic{{Name: "tiered", Bytes: 20}}
	p.checkTiered([]*topicCopy{{name: "tiered", isTiered: true, willEvict: true}})
	if p.Plan.RequiredBytes != 0 || p.Plan.Topics[0].Bytes != -1 || len(p.Notes) != 0 {
		t.Errorf("plan %+v, notes %q", p.Plan, p.Notes)
	}
}
