package checkpoint

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/upload"
)

// Between two rounds, a node may send no request to the bucket, and so would not notice an outage for a whole interval. A request for
// the status therefore probes the bucket, with one listing of the newest checkpoint.

const (
	// probeWait is how long a probe may take before the bucket counts as unreachable. No request for the status waits longer.
	probeWait = 2 * time.Second
	// probeValidity is how long the result of a probe serves further requests. urgentProbeValidity applies instead if the last request
	// has failed, or if the client names topics, as it does before it promises that their deletion can be undone.
	probeValidity       = 5 * time.Second
	urgentProbeValidity = time.Second
)

// A prober runs at most one probe at a time. It is safe for concurrent use, and the zero value has run none.
type prober struct {
	mu   sync.Mutex
	last *probe
}

// A probe is one listing. endedAt and err are valid once done is closed.
type probe struct {
	beganAt time.Time
	done    chan struct{}
	endedAt time.Time
	err     error
}

func (p *probe) hasEnded() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// begin returns the last probe if that is still running or valid. Otherwise it begins another, which calls request.
func (r *prober) begin(validity time.Duration, request func() error) *probe {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last != nil && (!r.last.hasEnded() || time.Since(r.last.endedAt) < validity) {
		return r.last
	}
	p := &probe{beganAt: time.Now(), done: make(chan struct{})}
	r.last = p
	go func() {
		defer close(p.done)
		p.err = request()
		p.endedAt = time.Now()
	}()
	return p
}

// findFailure returns the error of the last probe, if that probe began after the given time and has failed or is overdue.
func (r *prober) findFailure(after time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch p := r.last; {
	case p == nil, p.beganAt.Before(after):
	case p.hasEnded():
		return p.err
	case time.Since(p.beganAt) >= probeWait:
		return bucket.NewTimeoutError(probeWait)
	}
	return nil
}

// Probe makes the next result of DescribeWithLosses show whether this node can reach the bucket now. It returns within probeWait.
// namesTopics means that the client has requested the status of topics.
func (c *Checkpointer) Probe(ctx context.Context, namesTopics bool) {
	b := c.opts.Store.Image().Backup()
	if c.opts.Buckets.URL() == "" || b == nil || !access.IsBucketMarked(b) {
		return
	}
	validity := probeValidity
	if namesTopics || c.findFailedRequest() != nil {
		validity = urgentProbeValidity
	}
	p := c.prober.begin(validity, func() error { return c.listNewest(b) })
	select {
	case <-p.done:
	case <-time.After(probeWait - time.Since(p.beganAt)):
	case <-ctx.Done():
	}
}

// listNewest fails unless the bucket lists the backup's newest checkpoint, or a later one.
func (c *Checkpointer) listNewest(b *protocol.BackupRecord) error {
	store, err := c.opts.Buckets.Own()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(c.lifetime, upload.ProbeTimeout, bucket.NewTimeoutError(upload.ProbeTimeout))
	defer cancel()
	listed, err := archive.ListCheckpoints(ctx, store, b.Id, b.WrittenNumber)
	if err == nil && len(listed) == 0 {
		return fmt.Errorf("%s lacks the newest checkpoint, number %d", c.opts.Buckets.URL(), b.WrittenNumber)
	}
	return err
}

// findFailedRequest returns the error of a request of this node to the bucket, unless a later request of its kind has succeeded. A
// complete checkpoint ends all earlier failures, because this node may have no reason to repeat the request.
func (c *Checkpointer) findFailedRequest() error {
	var completedAt time.Time
	if at := c.completedAt.Load(); at != nil {
		completedAt = *at
	}
	return cmp.Or(c.prober.findFailure(completedAt), c.opts.Buckets.FindFailure(completedAt))
}
