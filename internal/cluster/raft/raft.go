// Package raft replicates the cluster metadata. Records are proposed to HashiCorp Raft, and committed entries are
// applied to a metadata.Image on every node.
//
// The main type is Node. Invariant: an image is published if and only if its entries are durable on a majority of
// voters. Every node applies each entry once, in log order, with the same result.
//
// All state is in one directory, accessed through vfs.FS: the log (raft-wal segments), the term and vote, and
// snapshots. The log and vote are synced before any response. A failed write stops the node permanently (see
// Node.Done). The exception is a full disk: the node then gives up leadership, keeps serving its image, and rejoins
// when space is available.
package raft

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Options configures a Node. Zero fields take the defaults in their comments.
type Options struct {
	FS  vfs.FS
	Dir string
	// DirectoryID identifies Dir and is the server's ID, so a voter that lost its disk returns as a different
	// server. If Transport is set, it is stored in the votes file (Inspection.Server).
	DirectoryID protocol.UUID
	// NodeOf returns the node that has a directory ID, or -1 if it is unknown. It may be nil.
	NodeOf func(directory protocol.UUID) metadata.BrokerID
	Log    *slog.Logger // slog.Default()

	// Store receives the images; the default is a new store. Subscribers added before Open are notified of each
	// entry that Open loads.
	Store *metadata.Store

	// Transport opens a new transport on each call, because Raft closes it permanently when a full disk stops the
	// instance. It is nil for a standalone node, which does not listen.
	Transport func() (Transport, error)
	// Voters are the initial servers of a new cluster; the default is only this node.
	Voters []Voter
	// AwaitBootstrap prevents Start from bootstrapping a new directory. The server waits to be added by a leader, or
	// for Bootstrap.
	AwaitBootstrap bool
	Timing         Timing
	// HasSlowDisk, if not nil, reports whether producers wait for a slow disk of this node. Only a change of the metadata can relieve
	// them, so a leader then tolerates a much shorter stall than Timing.StallTimeout. It must not block.
	HasSlowDisk func() bool

	SegmentBytes     int           // 4 MiB
	MaxEntryBytes    int           // 16 MiB; records of one proposal, encoded
	SnapshotEntries  uint64        // 8192; entries between snapshots
	SnapshotBytes    int64         // 64 MiB; bytes of entries between snapshots
	SnapshotInterval time.Duration // 30 s; minimum interval between checks of SnapshotEntries
	// TrailingEntries is how many entries are kept before a snapshot for lagging followers: 1024, or fewer if
	// SnapshotBytes is small. Fewer are also kept if their segments exceed both SnapshotBytes and the snapshot's size.
	TrailingEntries uint64
	// AppendBytes limits the size of one append: 8 MiB, or one entry if that is larger.
	AppendBytes int

	// OnProposed, if not nil, receives the time from a proposal until it was committed and applied locally. It must
	// not block.
	OnProposed func(time.Duration)
	// OnApplied, if not nil, receives the time taken to apply and publish an entry, and its record count. It must
	// not block.
	OnApplied func(took time.Duration, records int)
}

// Voter is a server of a new cluster.
type Voter struct {
	ID      string // ServerID
	Address string
}

func (o Options) withDefaults() Options {
	setDefault(&o.SegmentBytes, 4<<20)
	setDefault(&o.MaxEntryBytes, 16<<20)
	setDefault(&o.SnapshotEntries, 8192)
	setDefault(&o.SnapshotBytes, 64<<20)
	setDefault(&o.SnapshotInterval, 30*time.Second)
	setDefault(&o.TrailingEntries, uint64(min(max(o.SnapshotBytes/smallEntry, 1), 1024)))
	setDefault(&o.AppendBytes, 8<<20)
	o.Timing.setDefaults()
	if o.NodeOf == nil {
		o.NodeOf = func(protocol.UUID) metadata.BrokerID { return -1 }
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Store == nil {
		o.Store = metadata.NewStore()
	}
	if o.OnProposed == nil {
		o.OnProposed = func(time.Duration) {}
	}
	if o.OnApplied == nil {
		o.OnApplied = func(time.Duration, int) {}
	}
	return o
}

// smallEntry is a lower bound on the size of a metadata log entry, in bytes.
const smallEntry = 128

func setDefault[T comparable](v *T, value T) {
	var zero T
	if *v == zero {
		*v = value
	}
}

// Node is this process's member of the Raft cluster.
type Node struct {
	opt          Options
	id           hraft.ServerID
	fsm          *fsm
	hasLostEnd   bool
	onLeadership []func(leader bool, term uint64)

	closing chan struct{}
	stopped chan struct{} // run has ended
	done    chan error

	mu          sync.Mutex
	storage     *storage // opened, but not yet given to an instance
	instance    *instance
	started     bool
	closed      bool
	full        bool // the disk is full: no instance runs
	leader      bool
	term        uint64 // in which this node leads, or last led
	barrierTerm uint64 // the term of the last Barrier
	stalled     bool   // this node is the leader, but its disk or state machine is hung

	changed signal // fires when leadership or the instance changes
}

// Open opens the storage and loads the image as of the last entry known to be committed. Nothing
// runs before Start.
//
// It fails if another process has locked the directory, on an I/O error, and with an error that wraps ErrCorrupt or
// ErrUnsupportedFormat if the data cannot be used. The directory is then unlocked, and Close need not be called.
func Open(o Options) (*Node, error) {
	o = o.withDefaults()
	n := &Node{
		opt:     o,
		fsm:     newFSM(o.Store),
		closing: make(chan struct{}),
		stopped: make(chan struct{}),
		done:    make(chan error, 1),
	}
	n.fsm.applied = o.OnApplied
	s, err := n.openStorage(false)
	if err != nil {
		return nil, err
	}
	n.storage, n.hasLostEnd = s, s.hasLostEnd
	if n.id, err = s.serverID(o.DirectoryID); err != nil {
		return nil, errors.Join(err, s.close())
	}
	if o.Transport != nil {
		if err := s.saveDirectoryID(o.DirectoryID); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	return n, nil
}

// Subscribe adds a publisher. Publishers are called in the order in which they were added, which
// must be before Start. What was loaded by Open is not published: start from Image.
func (n *Node) Subscribe(p Publisher) { n.fsm.store.Subscribe(p) }

// OnLeadership adds a callback for when this node gains or loses leadership. It must be called before Start, and f
// must return quickly. A new leader must call Barrier before proposing.
func (n *Node) OnLeadership(f func(leader bool, term uint64)) {
	n.onLeadership = append(n.onLeadership, f)
}

// Image returns the current cluster metadata.
func (n *Node) Image() *metadata.Image { return n.fsm.store.Image() }

// HasReceipt reports whether a recent entry in the image has applied the request with the given ID.
func (n *Node) HasReceipt(requestID protocol.UUID) bool {
	_, found := n.fsm.store.Receipt(requestID)
	return found
}

// Applied returns the index of the last entry in the image.
func (n *Node) Applied() uint64 { return n.fsm.store.Applied() }

// Done returns a channel that yields the error that stopped the node, and is closed after Close.
func (n *Node) Done() <-chan error { return n.done }

// Start starts Raft. A new directory is bootstrapped, and a sole voter elects itself immediately. It must not be
// called concurrently with Close.
//
// It fails if the transport cannot be created, if the log cannot be read or bootstrapped, or if a standalone node has
// the log of a cluster. The storage is then closed, and the node cannot be started again.
func (n *Node) Start() error {
	n.mu.Lock()
	s, closed := n.storage, n.closed
	n.storage = nil
	n.mu.Unlock()
	if s == nil || closed {
		panic("BUG: raft node started twice or after Close")
	}
	inst, err := n.startInstance(s) // may fsync, so the lock is not held
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.instance, n.started = inst, true
	go n.run(inst)
	return nil
}

// Close stops the node and releases its directory. It may be called repeatedly. It fails only if the node was never
// started and its storage cannot be closed; the error that stops a running node is reported by Done.
func (n *Node) Close() error {
	n.mu.Lock()
	if n.closed {
		n.mu.Unlock()
		<-n.stopped
		return nil
	}
	n.closed = true
	started, s := n.started, n.storage
	n.mu.Unlock()
	close(n.closing)
	if started {
		<-n.stopped
		return nil
	}
	close(n.stopped)
	close(n.done)
	if s != nil {
		return s.close()
	}
	return nil
}

// run supervises successive instances until the node is closed or its storage fails.
func (n *Node) run(inst *instance) {
	defer close(n.stopped)
	defer close(n.done)
	for inst != nil {
		err := n.watch(inst)
		if err != nil {
			n.opt.Log.Error("metadata log failed", "dir", n.opt.Dir, "error", err)
		}
		n.stop(inst, isFull(err))
		switch {
		case err == nil:
			return
		case !isFull(err):
			n.done <- err
			return
		}
		if inst, err = n.reopen(); err != nil {
			n.done <- err
			return
		}
	}
}

// watch handles the instance's events until it fails or the node is closed.
func (n *Node) watch(inst *instance) error {
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-inst.leadership:
			n.syncLeadership(inst)
			next.Reset(0)
		case <-inst.tickNow:
			next.Reset(0)
		case <-next.C:
			if !inst.standalone { // a standalone node has no peers
				next.Reset(n.tick(inst))
			}
		case <-inst.storage.logs.needSnapshot:
			go inst.raft.Snapshot()
		case err := <-inst.storage.failed:
			return err
		case err := <-n.fsm.failed:
			return err
		case <-n.closing:
			return nil
		}
	}
}

func (n *Node) setLeader(leader bool, term uint64) {
	n.mu.Lock()
	was, wasTerm := n.leader, n.term
	if leader {
		n.term = term
	}
	n.leader = leader
	n.mu.Unlock()
	n.changed.wake()
	if was && (!leader || term != wasTerm) {
		n.notifyLeadership(false, wasTerm)
	}
	if leader && !(was && term == wasTerm) {
		n.notifyLeadership(true, term)
	}
}

func (n *Node) notifyLeadership(leader bool, term uint64) {
	n.opt.Log.Info("metadata leadership changed", "leader", leader, "term", term)
	for _, f := range n.onLeadership {
		f(leader, term)
	}
}

// stop shuts down the instance. full means that the disk is full and the instance will be restarted.
func (n *Node) stop(inst *instance, full bool) {
	n.mu.Lock()
	n.instance, n.full, n.stalled = nil, full, false
	n.mu.Unlock()
	n.changed.wake()
	if err := inst.close(); err != nil {
		n.opt.Log.Warn("closing raft storage failed", "error", err)
	}
	n.setLeader(false, 0)
}

// spaceInterval is how often a node with a full disk checks for free space.
const spaceInterval = 500 * time.Millisecond

// reopen waits until the disk has space and starts another instance. Both results are nil when the
// node is closed.
func (n *Node) reopen() (*instance, error) {
	for {
		select {
		case <-n.closing:
			return nil, nil
		case <-time.After(spaceInterval):
		}
		if !n.hasSpace() {
			continue
		}
		inst, err := n.tryReopen()
		switch {
		case err == nil:
			n.opt.Log.Info("raft storage reopened after disk space was freed", "dir", n.opt.Dir)
			n.mu.Lock()
			n.instance, n.full = inst, false
			n.mu.Unlock()
			n.changed.wake()
			return inst, nil
		case !isFull(err):
			return nil, err
		}
	}
}

// hasSpace reports whether there is free space for a segment plus some headroom.
func (n *Node) hasSpace() bool {
	_, free, err := n.opt.FS.Usage(n.opt.Dir)
	return err != nil || free >= int64(n.opt.SegmentBytes)+int64(n.opt.SegmentBytes)/4
}

func (n *Node) tryReopen() (*instance, error) {
	s, err := n.openStorage(true)
	if err != nil {
		return nil, err
	}
	return n.startInstance(s)
}

// openStorage opens the storage and applies what is committed and not yet in the image.
func (n *Node) openStorage(isReopened bool) (*storage, error) {
	s, err := openStorage(storageOptions{
		fs: n.opt.FS, dir: n.opt.Dir, log: n.opt.Log, isReopened: isReopened,
		segmentBytes: n.opt.SegmentBytes, snapshotBytes: n.opt.SnapshotBytes, trailingEntries: n.opt.TrailingEntries,
	})
	if err != nil {
		return nil, err
	}
	if err := s.load(n.fsm); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// load brings the state machine to the last entry known to be committed.
func (s *storage) load(f *fsm) error {
	s.logs.applied = f.store.Applied
	metas, err := s.snaps.List()
	if err != nil {
		return err
	}
	var snapshotIndex uint64
	if len(metas) > 0 {
		_, r, err := s.snaps.Open(metas[0].ID)
		if err != nil {
			return err
		}
		if err := f.Restore(r); err != nil {
			return fmt.Errorf("snapshot %s: %w", metas[0].ID, err)
		}
		snapshotIndex = metas[0].Index
	}
	if err := s.discardSupersededLog(); err != nil {
		return err
	}
	first, err := s.logs.FirstIndex()
	if err != nil {
		return err
	}
	if first > snapshotIndex+1 {
		return fmt.Errorf("%w: entries %d to %d are neither in a snapshot nor in the log",
			ErrCorrupt, snapshotIndex+1, first-1)
	}
	s.logs.preload(snapshotIndex + 1)
	for index := max(f.store.Applied(), snapshotIndex) + 1; index <= s.logs.committed; index++ {
		if err := s.loadEntry(f, index); err != nil {
			return err
		}
	}
	return nil
}

func (s *storage) loadEntry(f *fsm, index uint64) error {
	var l hraft.Log
	if err := s.logs.GetLog(index, &l); err != nil {
		return err
	}
	if err := checkType(&l); err != nil {
		return err
	}
	if l.Type == hraft.LogCommand {
		f.Apply(&l) // the result is only for the proposer
	}
	return f.fatalErr()
}

// checkType rejects Raft entry types that this version does not know.
func checkType(l *hraft.Log) error {
	if l.Type > hraft.LogConfiguration {
		return unsupportedFormat(entryName(l), fmt.Errorf("unknown entry type %d", l.Type))
	}
	return nil
}
