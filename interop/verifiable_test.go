package interop

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// TestVerifiable has two verifiable consumers share a verifiable producer's records, with each group protocol.
func TestVerifiable(t *testing.T) {
	t.Parallel()
	const n = 600
	for _, protocol := range []string{"CLASSIC", "CONSUMER"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			topic := newTopic(t, groupPartitions)
			group := topic + "-group"
			server := []string{"--bootstrap-server", target(t).Addr, "--topic", topic}
			var both []*daemon
			for i := range 2 {
				both = append(both, startTool(t, fmt.Sprintf("consumer-%d", i),
					"verifiable-consumer",
					append(server, "--group-id", group, "--group-protocol", protocol)...))
			}
			retryFor(t, groupTimeout, func() error {
				for _, d := range both {
					if e := summarizeEvents(d); e.assigned != groupPartitions/len(both) {
						return fmt.Errorf("a consumer has %d partitions", e.assigned)
					}
				}
				return nil
			})
			out := tool(t, "", "verifiable-producer", append(server, "--max-messages",
				strconv.Itoa(n), "--acks", "-1", "--repeating-keys", "50")...)
			contains(t, out, fmt.Sprintf(`"sent":%d,"acked":%d`, n, n))
			retryFor(t, groupTimeout, func() error {
				if sum := groupOffsets(t, group, topic); sum < n {
					return fmt.Errorf("offsets of %d records committed, want %d", sum, n)
				}
				return nil
			})
			for _, d := range both {
				if err := d.Stop(); err != nil {
					t.Error(err)
				}
				e := summarizeEvents(d)
				if e.consumed == 0 || !e.complete {
					t.Errorf("a consumer's events: %+v", e)
				}
			}
			if a, b := summarizeEvents(both[0]), summarizeEvents(both[1]); a.consumed+b.consumed != n {
				t.Errorf("%d and %d records consumed, want %d together", a.consumed, b.consumed, n)
			}
			if sum := groupOffsets(t, group, topic); sum != n {
				t.Errorf("offsets of %d records committed, want %d", sum, n)
			}
		})
	}
}

// consumerSummary summarizes a verifiable consumer's events.
type consumerSummary struct {
	assigned int // currently assigned partitions
	consumed int
	complete bool // it has shut down
}

func summarizeEvents(d *daemon) (sum consumerSummary) {
	for line := range strings.SplitSeq(d.text(), "\n") {
		var e struct {
			Name       string
			Count      int
			Partitions []struct{}
		}
		if json.Unmarshal([]byte(line), &e) != nil {
			continue // a log line
		}
		switch e.Name {
		case "partitions_assigned":
			sum.assigned += len(e.Partitions)
		case "partitions_revoked":
			sum.assigned -= len(e.Partitions)
		case "records_consumed":
			sum.consumed += e.Count
		case "shutdown_complete":
			sum.complete = true
		}
	}
	return sum
}
