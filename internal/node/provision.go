package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/monitor/lag"
)

const (
	// firstProvisionTimeout bounds the attempt that precedes the client listeners. The broker may already lead
	// partitions, whose clients are waiting.
	firstProvisionTimeout = 10 * time.Second
	// leaderWait is how long a starting broker waits for partitions to get leaders. It leaves time for the rest of that attempt.
	leaderWait = 3 * time.Second
	// The bounds of the delay between later rounds. The upper one is for schemas, which change without the metadata.
	minProvisionInterval = time.Second
	maxProvisionInterval = time.Minute
	// comparisonShare limits the comparisons of a large file to this fraction of the time.
	comparisonShare = 100
	// maxDifferences is the number of differences that a broker's fault lists.
	maxDifferences = 20
)

// A Provisioner creates the declared resources, such as topics. The node calls one method at a time. dial connects to this
// broker as a super user, whatever the address.
type Provisioner interface {
	// Apply makes the changes that are due. It is called before the client listeners open, and then repeatedly. /readyz fails
	// until it has succeeded once, and its error is a health fault.
	Apply(ctx context.Context, n *Node, dial DialFunc) error
	// Compare describes where the cluster differs from the declared resources.
	Compare(ctx context.Context, n *Node, dial DialFunc) ([]string, error)
}

// DeclareSettings is controller.Client.DeclareSettings, for a Provisioner.
func (n *Node) DeclareSettings(ctx context.Context, digests map[string]string, applied map[string]bool, isComplete bool,
) (due map[string]bool, _ error) {
	return n.controllerClient.DeclareSettings(ctx, digests, applied, isComplete)
}

// LastAppliedDigest is controller.LastAppliedDigest in this node's image, for a Provisioner.
func (n *Node) LastAppliedDigest(key string) string {
	return controller.LastAppliedDigest(n.Image(), key)
}

// TopicsWithRecords returns those of the topics that have records, for a Provisioner. A topic counts as having records if one of
// its leaders does not respond within leaderWait.
func (n *Node) TopicsWithRecords(ctx context.Context, topics []string) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	var withRecords map[string]bool
	_ = rpc.Retry(ctx, func() (retry bool, _ error) { // after a timeout, the last attempt's result stands
		img := n.Image()
		withRecords = make(map[string]bool)
		var queries []lag.Query
		for _, name := range topics {
			if topic := img.Topic(name); topic != nil {
				for _, p := range topic.Partitions {
					queries = append(queries, lag.Query{Topic: name, Partition: p.ID, AgeOffset: lag.Unknown})
				}
			}
		}
		for i, end := range n.lag.Load().RequestEnds(ctx, img, queries) {
			if end.Err != nil || end.Offset > end.Start {
				withRecords[queries[i].Topic] = true
			}
			retry = retry || end.Err != nil
		}
		return retry, nil
	})
	return withRecords
}

// provision makes the first attempt to apply the declared resources, and returns the component that continues, or nil.
//
// A failure never stops the node: it may depend on the state of the cluster, and all nodes would fail alike.
func (n *Node) provision(ctx context.Context) (watch func(context.Context) error) {
	if n.env.Provisioner == nil {
		return nil
	}
	if n.role == config.ControllerOnly {
		n.env.Logger.Info("declared resources skipped; only brokers apply them")
		return nil
	}
	n.setNotReady("broker is starting: applying declared resources")
	n.unprovisioned.Store(true)
	ctx, cancel := context.WithTimeout(ctx, firstProvisionTimeout)
	defer cancel()
	p := &provisioning{node: n}
	p.apply(ctx)
	return p.watch
}

// provisioning holds the last results of a node's Provisioner.
type provisioning struct {
	node                 *Node
	failure, differences string // empty if there is none
}

func (p *provisioning) dial(context.Context, string, string) (net.Conn, error) {
	return p.node.DialInProcess(), nil
}

// DialInProcess connects to this broker as a super user, without TLS, quotas or fault rules. It is valid once Ready is closed.
func (n *Node) DialInProcess() net.Conn {
	return n.server.DialInProcess(n.endpoints.Listen[n.endpoints.InterBrokerIndex()].Name)
}

// watch retries what has failed, and keeps the faults up to date, until ctx is done.
func (p *provisioning) watch(ctx context.Context) error {
	var nextComparison time.Time
	for ctx.Err() == nil {
		start := time.Now()
		index := p.node.store.Applied()
		p.apply(ctx)
		if !start.Before(nextComparison) {
			began := time.Now()
			p.compare(ctx)
			nextComparison = time.Now().Add(min(comparisonShare*time.Since(began), maxProvisionInterval))
		}
		delay := minProvisionInterval
		if p.failure == "" {
			idle, cancel := context.WithTimeout(ctx, maxProvisionInterval)
			_ = p.node.store.WaitApplied(idle, index+1) // a timeout starts a round too
			cancel()
			delay = max(delay-time.Since(start), time.Until(nextComparison))
		}
		select {
		case <-ctx.Done():
		case <-time.After(delay):
		}
	}
	return nil
}

func (p *provisioning) apply(ctx context.Context) {
	n := p.node
	err := n.env.Provisioner.Apply(ctx, n, p.dial)
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
	case err == nil:
		p.failure = ""
		n.unprovisioned.Store(false)
	case err.Error() != p.failure:
		p.failure = err.Error()
		n.env.Logger.Warn("declared resources are not applied; retrying", "error", err)
	}
	p.publish()
}

func (p *provisioning) compare(ctx context.Context) {
	differences, err := p.node.env.Provisioner.Compare(ctx, p.node, p.dial)
	if err != nil { // an outage has its own fault
		p.node.env.Logger.Debug("declared resources not compared", "error", err)
		return
	}
	if omitted := len(differences) - maxDifferences; omitted > 0 {
		differences = append(differences[:maxDifferences], fmt.Sprintf("and %d more", omitted))
	}
	text := strings.Join(differences, "; ")
	if text != "" && text != p.differences && p.failure == "" {
		p.node.env.Logger.Warn("declared resource differs from the cluster; left as it is", "reason", text)
	}
	p.differences = text
	p.publish()
}

func (p *provisioning) publish() {
	var faults []health.Fault
	for kind, text := range map[health.Kind]string{health.DeclaredNotApplied: p.failure, health.DeclaredDiffers: p.differences} {
		if text != "" {
			subject := health.Subject{Broker: int32(p.node.store.Self()), Detail: strings.ReplaceAll(text, "\n", "; ")}
			faults = append(faults, health.Fault{Kind: kind, Subject: subject})
		}
	}
	p.node.provisionFaults.Store(&faults)
}
