package console

import (
	"context"
	"errors"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// operationRequest starts or cancels an operation of the controller. Its subject is a pointer, so that an omitted one
// cannot select broker 0 or partition 0.
type operationRequest struct {
	Kind   balance.Kind `json:"kind"` // decommission, maintenance or assignment
	Cancel bool         `json:"cancel"`
	Broker *int32       `json:"broker"` // for decommission and maintenance
	// Topic, Partition and Replicas are for an assignment.
	Topic     string  `json:"topic"`
	Partition *int32  `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	// ShortenRetention and AllowFewerRacks consent to a plan that has these effects.
	ShortenRetention bool `json:"shorten_retention"`
	AllowFewerRacks  bool `json:"allow_fewer_racks"`
}

// planOperation returns the moves that an operation would start or stop, and changes nothing.
func planOperation(ctx context.Context, c *call, in operationRequest) (*balance.Status, error) {
	return sendOperation(ctx, c.adm, &in, true)
}

// applyOperation returns once the controller has accepted the operation. The controller plans it again, and rejects it
// if it now needs a consent that the request lacks.
func applyOperation(ctx context.Context, c *call, in operationRequest) (*balance.Status, error) {
	return sendOperation(ctx, c.adm, &in, false)
}

func sendOperation(ctx context.Context, adm client.Client, in *operationRequest, dryRun bool) (*balance.Status, error) {
	op := balance.Operation{
		Kind: in.Kind, Action: balance.Start, DryRun: dryRun,
		ShortenRetention: in.ShortenRetention, AllowFewerRacks: in.AllowFewerRacks,
	}
	if in.Cancel {
		op.Action = balance.Cancel
	}
	switch in.Kind {
	case balance.Decommission, balance.Maintenance:
		if in.Broker == nil {
			return nil, invalidf("select a broker")
		}
		op.Broker = *in.Broker
	case balance.Assignment:
		if in.Topic == "" || in.Partition == nil {
			return nil, invalidf("select a partition")
		}
		op.Topic = in.Topic
		op.Partition = *in.Partition
		op.Replicas = in.Replicas
	default:
		return nil, invalidf("unknown operation %q", in.Kind)
	}
	status, err := client.SendBalancing(ctx, adm, op)
	if errors.Is(err, client.ErrNoBalancer) {
		return nil, invalidf("%v", err)
	}
	return status, err
}
