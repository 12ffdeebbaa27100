package raft

import "context"

// WaitReady waits until this node is the leader and its image includes everything committed before the call. It is for
// a sole voter: a node of a cluster waits for the index that the controller returns when it joins. It fails only if ctx
// is done or, with ErrClosed, if the node stops.
func (n *Node) WaitReady(ctx context.Context) error {
	for {
		changed := n.changed.wait()
		if n.IsLeader() && n.Barrier(ctx) == nil {
			return nil
		}
		select {
		case <-changed:
		case <-n.stopped:
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
