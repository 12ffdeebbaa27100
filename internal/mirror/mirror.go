// Package mirror keeps read-only copies of another cluster's topics, with identical offsets, until they are promoted
// (decision 0077).
//
// A mirror has two parts on each node. The copier fetches the records of the partitions that the broker leads. The syncer acts
// only on the active controller's node: it copies topics, configs, ACLs and group offsets, and promotes.
//
// Invariants:
//
//   - Only the mirror writes to a mirrored topic, so the log end offset is the only position to store.
//   - After any interruption, a partition's last batch is compared with the source before anything is appended or deleted.
//   - An incident is in the metadata log before the partition continues.
//   - A copy is never truncated.
package mirror

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
)

// Options configures New. All fields are required.
type Options struct {
	Store    *metadata.Store
	Config   func(*metadata.Image) *config.Broker
	Replicas *replica.Replicas
	Nodes    rpc.Caller
	// Controller is this node's, and ControllerClient reaches the active one.
	Controller       *controller.Controller
	ControllerClient *controller.Client
	HasAuthorizer    bool
	// Memory is what the process may use, in bytes, or 0 if that is unknown. It bounds the connections of a lagging copy.
	Memory int64
	// CreateOffsetsTopic creates __consumer_offsets and waits until it is in the local image.
	CreateOffsetsTopic func(context.Context) error
	// Dial opens a TCP connection to a source, or to its token endpoint.
	Dial   func(ctx context.Context, network, addr string) (net.Conn, error)
	NewID  func() protocol.UUID
	Now    func() time.Time    // wall clock
	Clock  *timing.ExpiryClock // learns the timestamps of copied records
	Logger *slog.Logger
	// Changes receives the changes that a mirror makes to topics and ACLs.
	Changes *slog.Logger
}

// Manager runs this node's part of every mirror. It is safe for concurrent use.
type Manager struct {
	Options
	changed timing.Signal
	logins  clientconfig.Logins

	mu    sync.Mutex
	links map[protocol.UUID]*link // by mirror ID
}

// A link is this node's part of one mirror.
type link struct {
	*Options
	name   string
	id     protocol.UUID
	logger *slog.Logger
	source *source
	copier *copier
	syncer *syncer
	stop   context.CancelFunc

	wasPaused bool // at the last Manager.reconcile
}

// New returns a Manager. The caller must subscribe Apply to the metadata, and call Register and Run.
func New(o Options) *Manager {
	return &Manager{Options: o, changed: timing.NewSignal(), logins: clientconfig.Logins{Dial: o.Dial}, links: make(map[protocol.UUID]*link)}
}

// Register adds the handlers of other nodes' requests.
func (m *Manager) Register(h rpc.Handlers) {
	h.Handle(protocol.ManageMirror, m.handleManage)
	h.Handle(protocol.InspectMirror, m.handleInspect)
	h.Handle(protocol.ReportMirrorIncidents, m.handleIncidents)
}

// Apply implements metadata.Publisher.
func (m *Manager) Apply(_, next *metadata.Image, delta *metadata.Delta) {
	if delta.Mirrors || next.MirrorCount() > 0 {
		m.changed.Notify()
	}
}

// Run runs the mirrors until ctx ends, and then returns nil. Without mirrors, it never wakes up.
func (m *Manager) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		m.reconcile(ctx, &wg)
		select {
		case <-m.changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func (m *Manager) reconcile(ctx context.Context, wg *sync.WaitGroup) {
	img := m.Store.Image()
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, l := range m.links {
		r := l.record(img)
		if r == nil {
			l.stop()
			delete(m.links, id)
		} else if isResumed := l.wasPaused && !r.Paused; isResumed && l.source.problem() != "" {
			l.source.forgetLogin()
		}
		l.wasPaused = r != nil && r.Paused
		l.copier.changed.Notify()
	}
	for r := range img.Mirrors() {
		if r.Promoted || m.links[r.Id] != nil {
			continue
		}
		l := m.newLink(r)
		linkCtx, stop := context.WithCancel(ctx)
		l.stop = stop
		m.links[r.Id] = l
		wg.Go(func() { l.run(linkCtx) })
	}
}

func (m *Manager) newLink(r *protocol.MirrorRecord) *link {
	l := &link{Options: &m.Options, name: r.Name, id: r.Id, logger: m.Logger.With("mirror", r.Name)}
	l.source = &source{dial: m.Dial, logins: &m.logins, logger: l.logger}
	l.copier = newCopier(l)
	l.syncer = newSyncer(l)
	return l
}

// findLink returns the link of a mirror, or nil if the mirror is nil, promoted or not started yet.
func (m *Manager) findLink(r *protocol.MirrorRecord) *link {
	if r == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.links[r.Id]
}

func (m *Manager) listLinks() []*link {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.links))
}

func (l *link) run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { l.copier.run(ctx) })
	wg.Go(func() { l.syncer.run(ctx) })
	<-ctx.Done()
	l.source.close()
	wg.Wait()
}

// record returns the link's mirror, or nil if that was deleted or promoted.
func (l *link) record(img *metadata.Image) *protocol.MirrorRecord {
	if r := img.Mirror(l.name); r != nil && r.Id == l.id && !r.Promoted {
		return r
	}
	return nil
}

// isRunning reports whether the mirror exists and is not paused.
func (l *link) isRunning(img *metadata.Image) bool {
	r := l.record(img)
	return r != nil && !r.Paused
}

func (o *Options) isController() bool { return o.ControllerClient.Active() == o.Store.Self() }
