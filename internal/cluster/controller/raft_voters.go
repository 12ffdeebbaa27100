package controller

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AddRaftVoter makes a node a voter in the metadata quorum and waits for the change.
func (c *Client) AddRaftVoter(ctx context.Context,
	m *protocol.AddRaftVoterRequest,
) *protocol.AddRaftVoterResponse {
	resp, err := send[*protocol.AddRaftVoterResponse](ctx, c, m, m.TimeoutMs)
	if err != nil {
		resp = &protocol.AddRaftVoterResponse{}
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	}
	return resp
}

// RemoveRaftVoter demotes a voter in the metadata quorum and waits for the change.
func (c *Client) RemoveRaftVoter(ctx context.Context,
	m *protocol.RemoveRaftVoterRequest,
) *protocol.RemoveRaftVoterResponse {
	resp, err := send[*protocol.RemoveRaftVoterResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		resp = &protocol.RemoveRaftVoterResponse{}
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	}
	return resp
}

// describeTimeoutMs is how long DescribeQuorum waits for an active controller. It is short because the caller may be
// diagnosing why there is none.
const describeTimeoutMs = 3000

// DescribeQuorum requests the quorum state from its leader, the only node that knows every member's progress. The
// error is suitable for a response.
func (c *Client) DescribeQuorum(ctx context.Context, m *protocol.DescribeQuorumRequest) (
	*protocol.DescribeQuorumResponse, error,
) {
	return send[*protocol.DescribeQuorumResponse](ctx, c, m, describeTimeoutMs)
}

// SetVoterEligibility records whether the node with the given directory ID may be a voter. It returns VOTER_NOT_FOUND
// if no such node exists. After NOT_CONTROLLER or REQUEST_TIMED_OUT, the change may still be committed.
func (c *Controller) SetVoterEligibility(ctx context.Context, directory protocol.UUID, eligible bool) error {
	unknown, err := submit(ctx, c, func(img *metadata.Image) ([]metadata.Record, bool) {
		node := img.NodeOf(directory)
		if node == nil || node.NoVote == !eligible {
			return nil, node == nil
		}
		changed := *node
		changed.NoVote = !eligible
		return []metadata.Record{changed.Record()}, false
	})
	if err == nil && unknown {
		err = protocol.Reject(protocol.ErrVoterNotFound, fmt.Sprintf(
			"no cluster node has directory ID %s", directory))
	}
	return err
}

// standaloneAddVoter rejects an AddRaftVoter request on a standalone node.
func standaloneAddVoter(*metadata.Image, *protocol.AddRaftVoterRequest) ([]metadata.Record,
	*protocol.AddRaftVoterResponse,
) {
	return nil, &protocol.AddRaftVoterResponse{
		ErrorCode: int16(protocol.ErrInvalidRequest), ErrorMessage: new(standaloneMessage),
	}
}

// standaloneRemoveVoter rejects a RemoveRaftVoter request on a standalone node.
func standaloneRemoveVoter(*metadata.Image, *protocol.RemoveRaftVoterRequest) ([]metadata.Record,
	*protocol.RemoveRaftVoterResponse,
) {
	return nil, &protocol.RemoveRaftVoterResponse{
		ErrorCode: int16(protocol.ErrInvalidRequest), ErrorMessage: new(standaloneMessage),
	}
}

const standaloneMessage = "this broker is standalone: set cluster.listener to let other nodes join"
