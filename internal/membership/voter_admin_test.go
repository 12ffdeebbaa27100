package membership

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestBarredVotersAreDemoted checks that barred voters are demoted, the leader last, and not promoted again. No
// voter is demoted without a healthy majority of the rest.
func TestBarredVotersAreDemoted(t *testing.T) {
	now := time.Now()
	dir := func(n byte) protocol.UUID { return protocol.UUID{15: n} }
	for name, c := range map[string]struct {
		voters, observers string // ids; node 1 leads
		noVote, unhealthy string
		want              change
	}{
		"one of three":           {"123", "", "2", "", change{demote, Member{Directory: dir(2)}}},
		"the leader":             {"123", "", "1", "", change{demote, Member{Directory: dir(1)}}},
		"the leader last":        {"123", "", "12", "", change{demote, Member{Directory: dir(2)}}},
		"while one is unhealthy": {"123", "", "2", "3", change{}},
		"not promoted again":     {"13", "2", "2", "", change{}},
	} {
		t.Run(name, func(t *testing.T) {
			has := func(ids string, id int) bool {
				for _, r := range ids {
					if int(r-'0') == id {
						return true
					}
				}
				return false
			}
			v := view{
				self: dir(1), healthySince: make(map[protocol.UUID]time.Time), leaderSince: now.Add(-time.Hour),
				now: now,
			}
			var records []metadata.Record
			for id := 1; id <= 3; id++ {
				n := metadata.Node{
					ID: metadata.BrokerID(id), Directory: dir(byte(id)), NoVote: has(c.noVote, id),
				}
				records = append(records, n.Record())
				s := metadata.QuorumMember{ID: n.ID, Directory: n.Directory, Contact: now, CaughtUp: now}
				if has(c.unhealthy, id) {
					s.Contact, s.CaughtUp = now.Add(-5*time.Second), now.Add(-5*time.Second)
				} else {
					v.healthySince[s.Directory] = now.Add(-time.Minute)
				}
				if has(c.observers, id) {
					v.quorum.Observers = append(v.quorum.Observers, s)
				} else {
					v.quorum.Voters = append(v.quorum.Voters, s)
				}
			}
			img, _, err := metadata.Empty().Apply(records)
			if err != nil {
				t.Fatal(err)
			}
			v.image = img
			if got := nextChange(v); got != c.want {
				t.Errorf("%v %v, want %v %v", got.kind, got.member, c.want.kind, c.want.member)
			}
		})
	}
}
