package client

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// GroupOptions configures a group membership.
type GroupOptions struct {
	ID       string
	Protocol string // auto, classic or consumer; ResolveProtocol replaces auto
	Instance string // group.instance.id; empty for a dynamic member
}

// GroupAuto lets ResolveProtocol select the protocol.
const GroupAuto = "auto"

// ResolveProtocol selects the group protocol and fails if the cluster does not support it; franz-go would silently
// use another protocol, or none. For GroupAuto it prefers the consumer protocol, whose members do not wait for each
// other, unless the group has classic members.
func (g *GroupOptions) ResolveProtocol(ctx context.Context, wire *kgo.Client) error {
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, wire)
	if err != nil {
		return err
	}
	served := map[string]bool{}
	for _, k := range resp.ApiKeys {
		switch kmsg.Key(k.ApiKey) {
		case kmsg.JoinGroup:
			served[GroupClassic] = true
		case kmsg.ConsumerGroupHeartbeat:
			served[GroupConsumer] = k.MaxVersion >= 1
		}
	}
	if g.Protocol == GroupAuto {
		if g.Protocol, err = g.preferredProtocol(ctx, wire, served[GroupConsumer]); err != nil {
			return err
		}
	}
	if !served[g.Protocol] {
		return fmt.Errorf("the cluster does not support %s groups: %w", g.Protocol,
			kerr.UnsupportedVersion)
	}
	return nil
}

func (g *GroupOptions) preferredProtocol(
	ctx context.Context,
	wire *kgo.Client,
	consumerSupported bool,
) (string, error) {
	if !consumerSupported {
		return GroupClassic, nil
	}
	adm := Wrap(wire)
	adm.awaitCoordinators(ctx, adm.FindGroupCoordinators, []string{g.ID})
	groups, err := adm.DescribeGroups(ctx, g.ID)
	if err != nil {
		return "", err
	}
	if d := groups[g.ID]; d.Err == nil && len(d.Members) > 0 {
		return GroupClassic, nil
	}
	return GroupConsumer, nil
}
