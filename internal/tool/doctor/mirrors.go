package doctor

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// checkMirrors shows the state and lag of each mirror. The health report decides what is a problem.
func checkMirrors(ctx context.Context, c *cluster, r *result) error {
	r.skip(reportCauses(ctx, c, r))
	mirrors, err := client.ListMirrorsIfSupported(ctx, c.adm)
	f := Finding{
		ID: "mirrors", Severity: Info, Summary: "the cluster has " + count(mirrors, "mirror"),
		Fix:     "A mirrored topic is read-only until it is promoted.",
		Actions: []Action{{Command: "jocko mirror status", Effect: Shows}},
	}
	for _, m := range mirrors {
		line := fmt.Sprintf("%s: %s, %s", m.Name, m.State, count(m.Topics, "topic"))
		switch {
		case m.State == client.MirrorPromoted:
		case m.LagRecords < 0 || m.LagMs < 0:
			line += ", lag unknown"
		default:
			line += fmt.Sprintf(", lag %s and %s", client.Plural(m.LagRecords, "record"), client.Plural(m.LagMs/1000, "second"))
		}
		f.addEvidence(Subject{}, line)
	}
	r.addFinding(f)
	return err
}
