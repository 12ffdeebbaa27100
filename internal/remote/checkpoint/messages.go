package checkpoint

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

type (
	// Result is what an operator receives from a command.
	Result = protocol.UpdateFeaturesResponseBackupResult
	// Status is what `jocko backup status` shows.
	Status = protocol.DescribeClusterResponseBackupStatus

	listedCheckpoint = protocol.UpdateFeaturesResponseListedCheckpoint
)

// completingWith returns the context for the commit that completes a request. If the controller fails after that commit,
// the operator receives what describe returns for the resulting image.
func completingWith(ctx context.Context, describe func(*metadata.Image) Result) context.Context {
	return rpc.WithResponse(ctx, func(img *metadata.Image) protocol.Message {
		return &protocol.UpdateFeaturesResponse{Backup: []Result{describe(img)}}
	})
}

func describeName(n archive.Name) listedCheckpoint {
	return listedCheckpoint{Number: n.Number, TimeMs: n.Time.UnixMilli(), IsInexact: n.IsInexact}
}
