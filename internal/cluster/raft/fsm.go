package raft

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// Publisher is metadata.Publisher.
type Publisher = metadata.Publisher

// fsm is the Raft state machine. It applies committed entries to the image and publishes the result in the store.
//
// Invariant: on every node the store's image is the result of applying the entries up to Applied to the empty image,
// whether they came from the log or a snapshot. Each index is applied once and skipped if replayed. After an entry
// in an unsupported format nothing is applied or snapshotted, because the image would permanently lack that entry.
type fsm struct {
	store    *metadata.Store
	applied  func(took time.Duration, records int) // Options.OnApplied
	applying stopwatch                             // times the application of an entry or snapshot

	failure atomic.Pointer[error] // first entry or image in an unsupported format
	failed  chan error            // receives failure once; capacity 1
}

func newFSM(store *metadata.Store) *fsm {
	return &fsm{
		store: store, applied: func(time.Duration, int) {}, failed: make(chan error, 1),
	}
}

// Apply applies a committed entry and returns nil or an error for the proposer. Either way the entry counts as
// applied, because every node gets the same result. The exception is an entry in an unsupported format, which stops
// the node.
func (f *fsm) Apply(l *hraft.Log) any {
	if err := f.fatalErr(); err != nil {
		return err
	}
	if l.Index <= f.store.Applied() {
		return nil
	}
	f.applying.begin()
	defer f.applying.end()
	if err := f.fail(f.applyEntry(l)); err != nil {
		return err
	}
	return nil
}

func (f *fsm) applyEntry(l *hraft.Log) error {
	term, d, err := decodeTerm(l)
	if err != nil {
		return err
	}
	if term != l.Term {
		f.store.Advance(l.Index)
		return fmt.Errorf("entry %d was proposed in term %d but appended in term %d: %w", l.Index, term,
			l.Term, ErrStaleTerm)
	}
	recs, err := decodeRecords(l, d)
	if err != nil {
		return err
	}
	start := time.Now()
	next, delta, err := f.store.Image().Apply(recs)
	if errors.Is(err, metadata.ErrUnknownRecord) {
		return unsupportedFormat(entryName(l), err)
	}
	if err != nil {
		f.store.Advance(l.Index)
		return fmt.Errorf("entry %d: %w", l.Index, err)
	}
	f.store.AddReceipts(l.Index, decodeReceipts(l.Extensions))
	f.store.Publish(next, delta, l.Index)
	f.applied(time.Since(start), len(recs))
	return nil
}

// fail records err as fatal if it wraps ErrUnsupportedFormat, and returns err.
func (f *fsm) fail(err error) error {
	if errors.Is(err, ErrUnsupportedFormat) && f.failure.CompareAndSwap(nil, &err) {
		f.failed <- err
	}
	return err
}

func (f *fsm) fatalErr() error {
	if err := f.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Snapshot captures the image.
func (f *fsm) Snapshot() (hraft.FSMSnapshot, error) {
	if err := f.fatalErr(); err != nil {
		return nil, err
	}
	return &imageSnapshot{f.store.Image(), f.store.Applied()}, nil
}

// Restore replaces the image with a snapshot's, unless the snapshot is older.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	next, index, err := readImage(r)
	if err != nil || index <= f.store.Applied() {
		return f.fail(err)
	}
	f.applying.begin()
	defer f.applying.end()
	f.store.Publish(next, metadata.Diff(f.store.Image(), next), index)
	return nil
}

// imageSnapshot writes an image into a snapshot.
type imageSnapshot struct {
	image *metadata.Image
	index uint64
}

func (s *imageSnapshot) Persist(sink hraft.SnapshotSink) error {
	return writeImage(sink, s.image, s.index)
}

func (s *imageSnapshot) Release() {}
