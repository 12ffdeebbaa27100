package restore

import (
	"context"
	"errors"

	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// A savedGroup is a group of any kind, with its positions in one topic of a checkpoint.
type savedGroup struct {
	id           string
	isShareGroup bool
	offsets      []archive.Offset
}

func listSavedGroups(t *archive.Topic) (groups []savedGroup) {
	for id, offsets := range t.Groups {
		groups = append(groups, savedGroup{id: id, offsets: offsets})
	}
	for id, offsets := range t.ShareGroups {
		groups = append(groups, savedGroup{id: id, isShareGroup: true, offsets: offsets})
	}
	return groups
}

// sendOffsets is topiccopy.SendOffsets, but succeeds if the ID of a share group now belongs to another kind of group. That group has no
// use for the start offsets, and would otherwise keep the topic hidden for as long as it exists.
func (r *releaser) sendOffsets(ctx context.Context, req *protocol.CopyGroupOffsetsRequest) error {
	_, err := topiccopy.SendOffsets(ctx, r.opts.Store, r.opts.Nodes, req)
	if req.IsShareGroup && errors.Is(err, protocol.ErrGroupIdNotFound) {
		r.opts.Logger.Warn("share group not restored; its ID belongs to another kind of group", "group", req.GroupId, "topic", req.Offsets[0].Topic)
		return nil
	}
	return err
}
