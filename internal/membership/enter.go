package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/serf"
)

const (
	// firstPause and lastPause bound how long the node waits before it asks again.
	firstPause = 25 * time.Millisecond
	lastPause  = time.Second
	// askTimeout bounds one question to another node.
	askTimeout = 3 * time.Second
	// quiet is how long a node looks for a cluster before it says what it waits for, and then again
	// each time that it has waited ten times as long.
	quiet = 3 * time.Second
)

// Entered is what a node learns when it becomes a member.
type Entered struct {
	ID        metadata.BrokerID
	ClusterID string
	// Applied is the index of the metadata log with which it was a member. All that was committed
	// before it asked is at most there.
	Applied uint64
}

// Enter returns when the node is a member of a cluster: one that it began with others, or joined, or
// was a member of before. It asks until then. An error is final: the cluster refuses this node.
func (m *Membership) Enter(ctx context.Context, id metadata.BrokerID) (Entered, error) {
	began, say := time.Now(), quiet
	if m.isNew() {
		say += m.BootstrapDelay
	}
	said := make(map[string]bool) // what was logged
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		in, err := m.join(ctx, id, said)
		if err != nil || in.ClusterID != "" {
			return in, err
		}
		if !m.isNew() && pause == lastPause {
			m.advertiseCluster()
		}
		err = m.askFounder(ctx)
		if err == nil && m.mayFound() {
			err = m.found(ctx)
		}
		if err != nil && ctx.Err() == nil {
			m.obstacle = err.Error()
			if !said[m.obstacle] {
				said[m.obstacle] = true
				m.Logger.Info("the cluster isn't begun yet", "reason", err)
			}
		}
		if waited := time.Since(began); waited > say {
			say *= 10
			m.Logger.Warn("the node waits for its cluster", "reason", m.waitsFor())
		}
		if err := m.pause(ctx, pause); err != nil {
			return Entered{}, err
		}
	}
}

// join asks all members that this node knows of to become one. It returns nothing if that didn't
// work, and an error if it never will.
func (m *Membership) join(ctx context.Context, id metadata.BrokerID, said map[string]bool) (
	Entered, error,
) {
	free := m.promises.join()
	asked := m.whomToAsk(free)
	m.refusal = ""
	unknown := false // a cluster may have made this node a member, and nobody heard of it
	for _, address := range asked {
		in, err := m.askToJoin(ctx, address, id)
		switch {
		case err == nil:
			m.enter(in, address)
			return in, nil
		case errors.Is(err, errRefused):
			return Entered{}, err
		case errors.Is(err, errOther) || errors.Is(err, errTaken):
			m.refusal = err.Error()
			if !said[err.Error()] {
				said[err.Error()] = true
				m.Logger.Error("the node can't join", "address", address, "error", err)
			}
		case !errors.Is(err, rpc.ErrUnreachable):
			unknown = true
		}
	}
	if free && !unknown {
		m.promises.joinedNone()
	}
	return Entered{}, nil
}

// enter notes that the node is a member. Its promise has served.
func (m *Membership) enter(in Entered, address string) {
	m.entered = in
	m.Logger.Info("the node is a member of the cluster", "node", in.ID, "cluster", in.ClusterID,
		"asked", address)
	if p := m.promises.current(); p != nil {
		_ = m.promises.release(p.attempt) // a promise that stays says nothing beside a log
	}
}

// clusterID is the id of this node's cluster, "" while it isn't known to be in one.
func (m *Membership) clusterID() string {
	if id := m.Store.Image().ClusterID(); id != "" {
		return id
	}
	return m.ClusterID
}

// whomToAsk are the addresses of nodes that are members, or may be by now: this one first, which may
// lead a quorum that it is in. A node that has been in a cluster asks that one only. One that has
// promised to begin a cluster isn't free to ask others than those that it begins it with.
func (m *Membership) whomToAsk(free bool) []string {
	var out []string
	add := func(directory protocol.UUID, address string) {
		if directory != m.Self.Directory && address != "" && !slices.Contains(out, address) {
			out = append(out, address)
		}
	}
	id := m.clusterID()
	if m.Quorum.Status().HasVoters() {
		out, free = append(out, m.Self.Address), false
	}
	for _, n := range m.Gossip.Nodes() {
		if n.Alive && n.Cluster != "" && (n.Cluster == id || id == "" && free) {
			add(n.Directory, n.Address)
		}
	}
	for n := range m.Store.Image().Nodes() {
		add(n.Directory, n.Address)
	}
	if p := m.promises.bound(); p != nil {
		for _, member := range p.members {
			add(member.Directory, member.Address)
		}
	}
	return out
}

var (
	// errRefused is an answer that asking again doesn't change.
	errRefused = errors.New("the cluster refuses this node")
	// errTaken is the answer while another node has this one's id.
	errTaken = errors.New("the node waits for its id")
	// errOther is the answer of another cluster.
	errOther = errors.New("this node is of another cluster")
)

// askToJoin asks a node for membership, and the active controller if the node says where that is.
func (m *Membership) askToJoin(ctx context.Context, address string,
	id metadata.BrokerID,
) (Entered, error) {
	request := &protocol.JoinClusterRequest{
		ClusterId: m.clusterID(), DirectoryId: m.Self.Directory, NodeId: int32(id),
		Address: m.Self.Address,
	}
	for range 2 {
		resp, applied, err := ask[*protocol.JoinClusterResponse](ctx, m.Plane, address, request)
		if err != nil {
			return Entered{}, err
		}
		code := protocol.Error(resp.ErrorCode)
		switch {
		case code == 0:
			return Entered{metadata.BrokerID(resp.NodeId), resp.ClusterId, applied}, nil
		case code == protocol.ErrNotController && resp.ControllerAddress != "":
			address = resp.ControllerAddress
			continue
		case code == protocol.ErrInconsistentClusterId:
			return Entered{}, fmt.Errorf("%w: %s", errOther, text(resp.ErrorMessage))
		case code == protocol.ErrInvalidRegistration:
			return Entered{}, fmt.Errorf("%w: %s", errRefused, text(resp.ErrorMessage))
		case code == codeHeld:
			return Entered{}, m.whileHeld(text(resp.ErrorMessage))
		case code == protocol.ErrDuplicateBrokerRegistration:
			return Entered{}, fmt.Errorf("%w: %s", errTaken, text(resp.ErrorMessage))
		}
		return Entered{}, code
	}
	return Entered{}, protocol.ErrNotController
}

// codeHeld says that the holder of an id has just answered the controller. DUPLICATE_BROKER_REGISTRATION says less:
// the holder isn't fenced yet, but it may be dead.
const codeHeld = protocol.ErrDuplicateResource

// whileHeld returns the error for a node whose id has a living holder. The holder may be about to stop, so the node
// waits for one session. After that the error is final, or the node would take the id at the holder's next restart.
func (m *Membership) whileHeld(reason string) error {
	if m.held.IsZero() {
		m.held = time.Now()
	}
	if time.Since(m.held) > m.Session {
		return fmt.Errorf("%w: %s. Give this node its own node.id and directories, or stop the other one first",
			errRefused, reason)
	}
	return fmt.Errorf("%w: %s", errTaken, reason)
}

// CheckCopy waits, for one session, while a node with the same directories runs elsewhere: these are a copy, of a disk for
// example. It is asked before the metadata log runs: the copy of a lone voter would lead at once, beside
// the voter. A node that has only moved hears no objection.
func (m *Membership) CheckCopy(ctx context.Context, id metadata.BrokerID) error {
	n := m.Store.Image().NodeOf(m.Self.Directory)
	if n == nil || n.Address == m.Self.Address {
		return nil
	}
	for said := false; ; said = true {
		_, err := m.askToJoin(ctx, n.Address, id)
		if errors.Is(err, errRefused) {
			return err
		}
		if !errors.Is(err, errTaken) {
			return nil // whoever is there now doesn't know better than Enter
		}
		if !said {
			m.Logger.Error("the node can't join", "address", n.Address, "error", err)
		}
		if err := m.pause(ctx, lastPause); err != nil {
			return err
		}
	}
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// ask sends a request to an address. applied is what the node that answered had of the metadata log.
func ask[R protocol.Message](ctx context.Context, p Plane, address string,
	request protocol.Message,
) (resp R, applied uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer, err := p.CallAddress(ctx, address, request)
	if err != nil {
		return resp, 0, err
	}
	return answer.Message.(R), answer.Applied, nil
}

// answerJoin answers a node that wants to be a member.
func (m *Membership) answerJoin(ctx context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	r := request.(*protocol.JoinClusterRequest)
	own := Member{r.DirectoryId, r.Address} == m.Self
	before := m.Store.Image()
	err := m.checkHolder(ctx, r)
	resp := &protocol.JoinClusterResponse{}
	if err == nil {
		resp, err = m.Controller.JoinCluster(ctx, r, own)
	}
	if err == nil {
		if old := before.Node(metadata.BrokerID(resp.NodeId)); old != nil && old.Directory != r.DirectoryId {
			m.Logger.Warn("member replaced by a node with a new metadata directory", "node", old.ID,
				"address", r.Address, "directory", r.DirectoryId, "previous_directory", old.Directory)
		}
		m.Look() // it needs the log now
		return resp, nil
	}
	resp = &protocol.JoinClusterResponse{NodeId: -1}
	resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	if rpc.Moved(err) {
		resp.ErrorCode = int16(protocol.ErrNotController)
		resp.ControllerAddress = m.Quorum.Status().LeaderAddress
	}
	return resp, nil
}

// holderTimeout bounds the question whether another node is there.
const holderTimeout = time.Second

// checkHolder refuses a node while another one is alive that has the same directories, id or address,
// at the address that the cluster knows. Else a copied disk, or an id that was given to two nodes,
// would take a member's place.
func (m *Membership) checkHolder(ctx context.Context, r *protocol.JoinClusterRequest) error {
	img := m.Store.Image()
	holder := img.NodeOf(r.DirectoryId)
	if holder == nil && r.NodeId >= 0 {
		holder = img.Node(metadata.BrokerID(r.NodeId))
	}
	if at := img.NodesAt(r.Address); holder == nil && len(at) > 0 {
		holder = at[0]
	}
	if holder == nil || holder.Directory == r.DirectoryId && holder.Address == r.Address || !m.Quorum.Status().Leads ||
		r.ClusterId != "" && r.ClusterId != img.ClusterID() { // which is refused anyway
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, holderTimeout)
	defer cancel()
	who, err := m.question(ctx, holder.Address, &protocol.FoundClusterRequest{Question: askWho})
	if err != nil || who != holder.Directory {
		return nil // it has moved, or is gone
	}
	what := "node.id"
	if holder.Directory == r.DirectoryId {
		what = "directories, as if they were copied"
	} else if holder.Address == r.Address {
		what = "address (cluster.advertised.host)"
	}
	return protocol.Refuse(codeHeld, fmt.Sprintf(
		"node %d at %s is alive, and has the same %s", holder.ID, holder.Address, what))
}

// waitsFor says in words what has to happen before the node is a member.
func (m *Membership) waitsFor() string {
	p := m.promises.bound()
	switch {
	case m.refusal != "":
		return m.refusal
	case m.Quorum.Status().HasVoters():
		return "a majority of the voters has to be there to elect a leader of the metadata log"
	case p != nil:
		return fmt.Sprintf("the node at %s asked to begin a cluster together, and has to come back. If it never will, "+
			"empty the directories of the nodes that wait", p.address(p.founder))
	case m.clusterID() != "":
		return "no node of the cluster " + m.clusterID() + " answers"
	case slices.ContainsFunc(m.Gossip.Nodes(), isMember):
		return "found an existing cluster but cannot reach its controller: start a majority of its voters, " +
			"or see `jocko cluster recover` if they are permanently lost"
	case m.Expect > 0:
		all := m.candidates()
		if len(all) >= m.Expect {
			return m.founderWaits(all[0])
		}
		return fmt.Sprintf("%d nodes have to see each other to begin a cluster, and %d do%s",
			m.Expect, len(all), m.differing())
	}
	return "no node of a cluster answers at the addresses of cluster.join"
}

// founderWaits says why nodes that see each other begin no cluster, which only the founder among them knows.
func (m *Membership) founderWaits(founder Member) string {
	if founder.Directory != m.Self.Directory {
		return "the node at " + founder.Address + " sees enough others to begin a cluster, and its log says why it doesn't"
	}
	if m.obstacle == "" {
		return "a cluster was asked to take this node in, and hasn't answered"
	}
	return "enough nodes see each other to begin a cluster, but " + m.obstacle
}

func isMember(n serf.Node) bool { return n.Cluster != "" }

// differing names the nodes that expect another number than this one.
func (m *Membership) differing() (out string) {
	for _, n := range m.Gossip.Nodes() {
		if n.Alive && n.Expect > 0 && n.Expect != m.Expect && n.Directory != m.Self.Directory {
			out += fmt.Sprintf("; the one at %s expects %d: cluster.bootstrap.expect has to be the same "+
				"everywhere", n.Address, n.Expect)
		}
	}
	return out
}
