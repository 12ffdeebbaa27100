package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

// A record of ordersTopic must be live at the end of a history, or must have been restorable after it was deleted. Checkpoints expire
// long before the history ends, so the test copies the bucket whenever it has a new source. In the end, a new node restores each source from
// its copy.

// A source is a topic in the last checkpoint that has some of the topic's records.
type source struct {
	checkpoint archive.Name
	topic      metadata.TopicID
}

type bucketCopy struct {
	disk    *vfs.Mem
	sources []source
}

// sourcePeriod separates the sighting of a source from the copy of the bucket, so that the collector has had its chance to delete too much.
const sourcePeriod = 2 * backupInterval

// A sourceWatcher reads only the bucket. Its fields belong to its goroutine until stop returns.
type sourceWatcher struct {
	bucket  *agedBucket
	cancel  context.CancelFunc
	running sync.WaitGroup

	isRead   map[archive.Name]bool
	previous *archive.Checkpoint // the newest ordinary one
	sighted  []source
	copies   []bucketCopy
}

func (h *aged) watchSources() {
	w := &sourceWatcher{bucket: h.bucket, isRead: make(map[archive.Name]bool)}
	var ctx context.Context
	ctx, w.cancel = context.WithCancel(h.t.Context())
	w.running.Go(func() {
		for wait(ctx, sourcePeriod) {
			w.poll(ctx)
		}
	})
	h.undo.sources = w
}

func (w *sourceWatcher) stop() {
	w.cancel()
	w.running.Wait()
}

// poll copies the bucket for the sources that the previous poll has found, and searches for new ones.
func (w *sourceWatcher) poll(ctx context.Context) {
	if len(w.sighted) > 0 {
		w.copies = append(w.copies, bucketCopy{w.bucket.disk.Crash(vfs.Written, 0), w.sighted})
		w.sighted = nil
	}
	backups, _ := archive.ListBackups(ctx, w.bucket.direct) // The next poll tries again.
	for _, b := range backups {
		for _, name := range slices.Concat(b.Checkpoints, b.Finals) {
			if w.isRead[name] {
				continue
			}
			if c, err := archive.ReadCheckpoint(ctx, w.bucket.direct, name); err == nil { // It may have just expired.
				w.isRead[name] = true
				w.sight(c)
			}
		}
	}
}

func (w *sourceWatcher) sight(c *archive.Checkpoint) {
	add := func(in *archive.Checkpoint, isLast func(*archive.Topic) bool) {
		for _, t := range in.Topics {
			if t.Name == ordersTopic.name && isLast(t) {
				w.sighted = append(w.sighted, source{in.Name, t.ID.UUID})
			}
		}
	}
	always := func(*archive.Topic) bool { return true }
	if c.Name.IsFinal() {
		add(c, always)
		return
	}
	if w.previous != nil && c.Name.Number < w.previous.Name.Number { // Its write was late.
		add(c, always)
		return
	}
	if w.previous != nil {
		next := c.TopicsByID()
		add(w.previous, func(t *archive.Topic) bool {
			return next[t.ID.UUID] == nil || !slices.EqualFunc(t.Partitions, next[t.ID.UUID].Partitions, func(a, b archive.Partition) bool {
				return a.Range().First == b.Range().First
			})
		})
	}
	w.previous = c
}

// checkOrdersRedundancy returns an error unless the topics with the name of ordersTopic, including the hidden ones, can lose a replica.
func (h *aged) checkOrdersRedundancy() error {
	for _, t := range h.listOrdersTopics() {
		for index, p := range t.Partitions {
			if len(p.ISR) < int(ordersTopic.replicas) {
				return fmt.Errorf("%s-%d is under-replicated: %+v", t.Name, index, p)
			}
		}
	}
	return nil
}

// finishUndo waits until the recovered cluster has ended all restores and deletions, and has a topic with the name of ordersTopic.
func (h *aged) finishUndo() {
	if !pollFor(time.Minute, func() bool { return !h.isRestoringOrders() }) {
		h.await("the restore that cannot continue is canceled", h.cancelStuckRestore)
	}
	h.await("no deleted records wait for the backup", func() error {
		if h.findOrders() == nil {
			h.createOrders()
			return errors.New("the topic does not exist")
		}
		status := h.describeBackup()
		if len(status.Pending) > 0 || len(h.listOrdersTopics()) > 1 {
			return fmt.Errorf("%d topics have the name, and the status has %+v", len(h.listOrdersTopics()), status.Pending)
		}
		return nil
	})
}

func (h *aged) describeBackup() (status *protocol.DescribeBackupResponse) {
	h.mustRun("the backup is described", func(ctx context.Context, adm client.Client) (err error) {
		status, err = client.DescribeBackup(ctx, adm)
		return err
	})
	return status
}

// cancelStuckRestore cancels the restore of ordersTopic, provided that the status names a problem.
func (h *aged) cancelStuckRestore() error {
	if !h.isRestoringOrders() {
		return nil
	}
	status := h.describeBackup()
	if slices.ContainsFunc(status.Restores, func(r protocol.DescribeBackupResponseRestore) bool { return len(r.Problems) > 0 }) {
		h.cancelOrdersRestore()
	}
	return fmt.Errorf("the status has %+v", status.Restores)
}

// checkOrders checks that each acknowledged record is live or restorable, and that the share group has skipped none. The producers must
// have stopped.
func (h *aged) checkOrders() {
	kept := make(map[order]bool)
	for index := range ordersTopic.partitions {
		tp := chaos.TP(ordersTopic.name, index)
		var live []order
		h.await(fmt.Sprintf("%v is read", tp), func() error {
			conn, err := h.clients.connectToLeader(h.r, tp)
			if err != nil {
				return err
			}
			defer conn.Close()
			live, err = readOrders(conn, tp)
			return err
		})
		h.await("the share group has received the orders", func() error { return h.undo.ledger.checkDelivered(live) })
		for _, o := range live {
			kept[o] = true
		}
	}

	w := h.undo.sources
	w.stop()
	w.poll(h.t.Context())
	w.poll(h.t.Context())
	var all []source
	for _, c := range w.copies {
		all = append(all, c.sources...)
	}
	for _, c := range w.copies {
		h.restoreSources(c, all, kept)
	}
	if err := h.undo.ledger.checkKept(kept); err != nil {
		h.abort("in %s, %v", ordersTopic.name, err)
	}
}

// restoreSources restores the sources of a copy onto a new node, and adds their orders to kept. A source that has lost an object adds
// only what --accept-loss brings back. all has the sources of every copy, because a copy may already hold those of the next one.
func (h *aged) restoreSources(c bucketCopy, all []source, kept map[order]bool) {
	frozen := h.newBucket(c.disk)
	frozen.heal()
	m := h.startRestorer(frozen)
	defer m.c.Close()
	conn, err := m.connect()
	chaos.Must(h.t, err)
	defer conn.Close()
	for _, s := range c.sources {
		req := &protocol.RestoreTopicsRequest{
			Url: bucketURL, BackupId: s.checkpoint.Backup, Topics: []string{s.topic.String()}, NewName: h.newName("restored"), AcceptLoss: true,
		}
		switch {
		case !s.checkpoint.IsFinal():
			req.Checkpoint = s.checkpoint.Number
		case slices.ContainsFunc(all, s.precedesFinal):
			req.AtMs = s.checkpoint.Time.UnixMilli()
		}
		h.changeBackup(m.c, req)
		for index := range ordersTopic.partitions {
			var orders []order
			h.await(fmt.Sprintf("%s is restored", s.checkpoint.Key()), func() (err error) {
				orders, err = readOrders(conn, chaos.TP(req.NewName, index))
				return err
			})
			h.Note("%s has %d orders in partition %d: %v to %v", s.checkpoint.Key(), len(orders), index, orders[:min(len(orders), 1)], orders[max(len(orders)-1, 0):])
			for _, o := range orders {
				kept[o] = true
			}
		}
	}
}

// precedesFinal reports whether another source is a later final checkpoint of the same topic, which a restore would choose without --at.
func (s source) precedesFinal(other source) bool {
	return other.topic == s.topic && other.checkpoint.IsFinal() && other.checkpoint.Time.After(s.checkpoint.Time)
}

// listSpoiled returns the objects that the test has removed or corrupted. The checks of whole checkpoints treat them as intact.
func (h *aged) listSpoiled() []spoiledObject {
	if h.undo == nil {
		return nil
	}
	return h.undo.spoiled
}

func getObject(t *testing.T, store bucket.Store, key string) []byte {
	body, err := store.Get(t.Context(), key)
	chaos.Must(t, err)
	defer body.Close()
	data, err := io.ReadAll(body)
	chaos.Must(t, err)
	return data
}

func putObject(t *testing.T, store bucket.Store, key string, data []byte) {
	chaos.Must(t, store.Put(t.Context(), key, int64(len(data)), func() io.Reader { return bytes.NewReader(data) }))
}
