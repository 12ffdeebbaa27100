package node

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
)

// holdRetentionAfterLoss suspends the cluster's retention if this node has lost the end of the metadata log, and no other voter has
// it. The lost entries may have raised a retention. It must be called before the replicas get their configs.
func (n *Node) holdRetentionAfterLoss(ctx context.Context) error {
	if !n.raft.HasLostEnd() {
		return nil
	}
	if n.raft.IsSoleVoter() {
		err := rpc.Retry(ctx, func() (retry bool, err error) {
			err = n.controller.HoldRetentionAfterLoss(ctx)
			return rpc.IsRetriable(err), err
		})
		if err != nil {
			return fmt.Errorf("suspending retention after a loss of metadata: %w", err)
		}
		n.env.Logger.Warn("metadata log has lost its end; retention is suspended", "remedy", "see jocko cluster health")
	}
	return n.raft.ForgetLostEnd()
}

var holdReasons = map[string]string{
	config.HoldAfterRestore:      "the cluster was restored from an offline backup, whose records may be older than their retention",
	config.HoldAfterMetadataLoss: "the cluster may have lost its latest changes of metadata, such as a longer retention or an ACL",
}

// listRetentionHold returns a fault if this broker's retention is suspended.
func (n *Node) listRetentionHold() []health.Fault {
	cfg := n.current.Load()
	if !config.IsRetentionHeld(cfg) {
		return nil
	}
	key, value := config.RetentionHold.Name, config.RetentionHold.In(cfg)
	detail := fmt.Sprintf("%s is %s", key, value)
	if reason := holdReasons[value]; reason != "" {
		detail = reason
	}
	remedy, self := "run `jocko config unset cluster "+key+"`", n.store.Self()
	switch {
	case config.RetentionHold.IsSet(config.Map(n.store.Image().Config(metadata.Resource{Type: metadata.BrokerResource, Name: fmt.Sprint(self)}))):
		remedy = fmt.Sprintf("run `jocko config unset broker %d %s`", self, key)
	case config.IsRetentionHeld(n.properties):
		remedy = fmt.Sprintf("set %s=off in the configuration of broker %d, and restart it", key, self)
	}
	detail += ". Check the topics' retention, and then " + remedy
	return []health.Fault{{Kind: health.RetentionHeld, Subject: health.Subject{Broker: health.None, Detail: detail}}}
}
