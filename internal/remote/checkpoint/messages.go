package checkpoint

import (
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// Status is what `jocko backup status` shows.
type Status = protocol.DescribeBackupResponse

func describeName(n archive.Name) protocol.ListedCheckpoint {
	return protocol.ListedCheckpoint{Number: n.Number, TimeMs: n.Time.UnixMilli(), IsInexact: n.IsInexact, IsUntrimmed: n.IsUntrimmed}
}
