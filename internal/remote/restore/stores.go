package restore

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// A storeCache has the stores that the restores in progress read. It is safe for concurrent use.
type storeCache struct {
	buckets *access.Buckets
	// byURL maps each RestoreRecord.Url to its bucket.Store.
	byURL sync.Map
}

// open returns the shared store for a RestoreRecord.Url, and opens it on first use. It fails like access.Buckets.OpenSource.
func (c *storeCache) open(url string) (bucket.Store, error) {
	store, ok := c.byURL.Load(url)
	if !ok {
		opened, err := c.buckets.OpenSource(url)
		if err != nil {
			return nil, err
		}
		store, _ = c.byURL.LoadOrStore(url, opened)
	}
	return store.(bucket.Store), nil
}

func (c *storeCache) closeAll() {
	for url, store := range c.byURL.Range {
		c.byURL.Delete(url)
		store.(bucket.Store).Close()
	}
}

// findCheckpoint returns the name of the checkpoint that a restore reads. It fails if the store lacks that checkpoint, with an
// error that names the node self.
func findCheckpoint(ctx context.Context, store bucket.Store, r *protocol.RestoreRecord, self metadata.BrokerID) (archive.Name, error) {
	names, err := archive.ListWithFinals(ctx, store, r.BackupId, r.Checkpoint)
	if err != nil {
		return archive.Name{}, err
	}
	i := slices.IndexFunc(names, func(n archive.Name) bool { return n.Number == r.Checkpoint && findFinalKey(n) == r.FinalKey })
	if i < 0 {
		return archive.Name{}, fmt.Errorf("node %d cannot find checkpoint %d of backup %s. If the nodes do not all use the same "+
			"bucket, correct that, and the restore continues. If the checkpoint has expired, repeat your command with --cancel",
			self, r.Checkpoint, r.BackupId)
	}
	return names[i], nil
}
