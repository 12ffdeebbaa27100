package upload

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// An objectWriter writes ranges of logs to the bucket, for the chainWriters and the repairer. It is safe for concurrent use.
type objectWriter struct {
	opts  *Options
	pacer *transfer.Pacer
	// objectCount counts the objects since the last response to a round, from which the controller estimates the cost of the backup.
	objectCount   atomic.Int64
	uploadedBytes atomic.Int64
}

// planObject chooses the blocks of an object that continues the position after with records below the offset until.
func (w *objectWriter) planObject(ctx context.Context, id archive.ChainID, after archive.Chain, log *commitlog.Log, until record.Offset,
) (*logObject, error) {
	o := &logObject{
		Object: archive.Object{Chain: id, First: after.End, End: after.End, ID: w.opts.NewNonce(), Previous: after.LastObject},
		log:    log, until: until, openBefore: after.Open.Items(),
		pace: func(bytes int) { w.pacer.Wait(ctx, bytes) }, uploadMs: w.opts.Now().UnixMilli(),
	}
	o.index.ChainMaxTimestamp = after.MaxTimestamp
	return o, o.plan()
}

// upload writes a planned object to the bucket.
func (w *objectWriter) upload(ctx context.Context, o *logObject) error {
	store, err := w.opts.Buckets.Own()
	if err != nil {
		return err
	}
	// Without this flush, a power failure could leave the log shorter than its chain, and the whole log would be uploaded again.
	if err := o.log.WaitFlushed(ctx, record.Offset(o.End)); err != nil {
		return fmt.Errorf("cannot flush the local log before its upload: %w", err)
	}
	if err := o.put(ctx, store); err != nil {
		return err
	}
	w.objectCount.Add(1)
	w.uploadedBytes.Add(o.Size)
	return nil
}
