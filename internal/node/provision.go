package node

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

const (
	// firstProvisionTimeout bounds the attempt that precedes the client listeners. The broker may already lead
	// partitions, whose clients are waiting.
	firstProvisionTimeout = 10 * time.Second
	// provisionRetryInterval is the delay between later attempts, which may wait for more brokers to join.
	provisionRetryInterval = 2 * time.Second
)

// provision calls Env.Provision once. It returns nil if that succeeded, and otherwise a component that retries.
//
// A failure never stops the node: it may depend on the state of the cluster, and all nodes would fail alike.
func (n *Node) provision(ctx context.Context) (retry func(context.Context) error) {
	if n.env.Provision == nil {
		return nil
	}
	if n.role == config.ControllerOnly {
		n.env.Logger.Info("declared resources skipped; only brokers apply them")
		return nil
	}
	dial := func(context.Context, string, string) (net.Conn, error) {
		return n.server.DialInProcess(n.endpoints.Listen[n.endpoints.InterBrokerIndex()].Name), nil
	}
	logged := ""
	attempt := func(ctx context.Context) (succeeded bool) {
		err := n.env.Provision(ctx, n, dial)
		if err != nil && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			n.env.Logger.Error("declared resources are not applied; retrying", "error", err)
		}
		n.unprovisioned.Store(err != nil)
		return err == nil
	}
	n.setNotReady("broker is starting: applying declared resources")
	first, cancel := context.WithTimeout(ctx, firstProvisionTimeout)
	defer cancel()
	if attempt(first) {
		return nil
	}
	if errors.Is(first.Err(), context.DeadlineExceeded) {
		n.env.Logger.Error("declared resources are not applied; retrying", "error", "timed out after "+firstProvisionTimeout.String())
	}
	return func(ctx context.Context) error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(provisionRetryInterval):
			}
			if attempt(ctx) {
				return nil
			}
		}
	}
}
