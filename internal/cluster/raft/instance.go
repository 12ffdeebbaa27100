package raft

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

// instance is one run of Raft on one opened storage.
type instance struct {
	successorDeadline atomic.Pointer[time.Time] // see successorTimeout

	id         hraft.ServerID
	storage    *storage
	raft       *hraft.Raft
	link       *link
	standalone bool // there is no transport
	leadership chan bool
	startedAt  time.Time
	wasLeader  bool                       // this server may have been the leader when it last stopped
	lost       atomic.Pointer[deadLeader] // the last leader found dead, or nil
	tickNow    timing.Signal              // signals that Node.tick is due immediately
	inFlight   atomic.Int64               // onInstance calls that Raft has not completed
	completed  signal                     // fires when one completes
}

// drainTimeout limits the wait for in-flight calls at shutdown.
const drainTimeout = time.Second

// maxAppendEntries limits the entries read for one append; Options.AppendBytes determines how many are sent. With
// maximum-size entries that is 256 MiB per lagging follower.
const maxAppendEntries = 16

func (n *Node) config(leadership chan bool) *hraft.Config {
	c := hraft.DefaultConfig()
	c.LocalID = n.id
	n.opt.Timing.configure(c)
	c.MaxAppendEntries = maxAppendEntries
	c.ShutdownOnRemove = false
	c.SnapshotInterval, c.SnapshotThreshold = n.opt.SnapshotInterval, n.opt.SnapshotEntries
	c.TrailingLogs = 1                // see logStore.compactionEnd
	c.NoSnapshotRestoreOnStart = true // the image is loaded already
	c.RestoreCommittedLogs = true     // so that commits are tracked; see logStore.GetCommitIndex
	c.NoLegacyTelemetry = true
	c.NotifyCh = leadership
	c.Logger = newLogger(n.opt.Log)
	return c
}

// startInstance starts Raft on s. It closes s on failure.
func (n *Node) startInstance(s *storage) (_ *instance, err error) {
	// Raft blocks when the leadership channel is full, so buffer the changes that occur during a callback.
	i := &instance{
		id: n.id, storage: s, standalone: n.opt.Transport == nil, leadership: make(chan bool, 64),
		startedAt: time.Now(), tickNow: timing.NewSignal(),
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, i.close())
		}
	}()
	if err := s.forgetCleanStop(); err != nil {
		return nil, err
	}
	if err := n.connect(i); err != nil {
		return nil, err
	}
	i.wasLeader = s.votes.votedFor(i.link.EncodePeer(n.id, i.link.LocalAddr()))
	conf := n.config(i.leadership)
	if err := n.bootstrap(i); err != nil {
		return nil, err
	}
	if i.raft, err = newRaft(conf, n.fsm, i); err != nil {
		return nil, err
	}
	i.link.raft.Store(i.raft)
	s.running.Store(true)
	servers := i.servers()
	switch {
	case isSoleVoter(servers, n.id):
		forceHeartbeatTick(i.raft) // it elects itself
	case i.standalone:
		return nil, fmt.Errorf("the metadata log in %s belongs to a cluster of %d nodes, but this node is configured "+
			"as standalone: set cluster.join", s.dir, len(servers))
	}
	return i, nil
}

// connect opens the transport. A standalone node gets an in-memory one.
func (n *Node) connect(i *instance) error {
	var t Transport
	if i.standalone {
		_, t = hraft.NewInmemTransport(hraft.ServerAddress(n.id))
	} else {
		var err error
		if t, err = n.opt.Transport(); err != nil {
			return fmt.Errorf("connecting to the metadata quorum: %w", err)
		}
	}
	i.link = newLink(t, &n.opt, i.storage)
	return nil
}

// servers returns the latest Raft configuration known to this server.
func (i *instance) servers() []hraft.Server { return serversOf(i.raft) }

func serversOf(r *hraft.Raft) []hraft.Server {
	return r.GetConfiguration().Configuration().Servers
}

func (n *Node) bootstrap(i *instance) error {
	if isNew, err := i.storage.isNew(); err != nil || !isNew {
		return err
	}
	if n.opt.AwaitBootstrap {
		return i.storage.votes.Set([]byte(awaitBootstrapKey), []byte{1})
	}
	voters := n.opt.Voters
	if len(voters) == 0 {
		voters = []Voter{{ID: string(n.id), Address: string(i.link.LocalAddr())}}
	}
	var servers hraft.Configuration
	for _, v := range voters {
		servers.Servers = append(servers.Servers, hraft.Server{
			ID:      hraft.ServerID(v.ID),
			Address: hraft.ServerAddress(v.Address),
		})
	}
	return i.storage.bootstrap(servers)
}

// newRaft starts Raft and converts its panic on an unreadable log to an error.
func newRaft(conf *hraft.Config, f *fsm, i *instance) (r *hraft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("start raft: %v", p)
		}
	}()
	return hraft.NewRaft(conf, f, i.storage.logs, i.storage.votes, i.storage.snaps, i.link)
}

// isSoleVoter reports whether id is the only voter.
func isSoleVoter(servers []hraft.Server, id hraft.ServerID) bool {
	sole := false
	for _, server := range servers {
		if server.Suffrage != hraft.Voter {
			continue
		}
		if server.ID != id {
			return false
		}
		sole = true
	}
	return sole
}

// drain waits for in-flight calls to complete. On shutdown Raft drops committed entries that the state machine has
// not applied yet, and never responds to their proposers.
func (i *instance) drain() {
	timeout := time.NewTimer(drainTimeout)
	defer timeout.Stop()
	for {
		completed := i.completed.wait()
		if i.inFlight.Load() == 0 {
			return
		}
		select {
		case <-completed:
		case <-timeout.C:
			return
		}
	}
}

// close shuts down the instance and closes its storage.
func (i *instance) close() error {
	var err error
	if i.raft != nil {
		hasOnlyCopy := isSoleVoter(i.servers(), i.id)
		i.drain()
		close(i.link.stopping)
		if err = i.raft.Shutdown().Error(); err == nil && hasOnlyCopy {
			err = i.storage.markCleanStop()
		}
	}
	if i.link != nil {
		err = errors.Join(err, i.link.Close())
	}
	return errors.Join(err, i.storage.close())
}
