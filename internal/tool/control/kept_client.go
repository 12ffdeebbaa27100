package control

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// A keptClient saves a call the handshakes, the metadata and the producer ID of a new client. It keeps one idle client for as
// long as the available brokers and their metadata stay the same, so a call never meets a leader or a topic ID that is outdated.
// It is safe for concurrent use.
type keptClient struct {
	opts []kgo.Opt

	mu       sync.Mutex
	idle     *client.Client // nil if there is none
	state    []nodeState    // from before idle was last used
	isClosed bool
}

// A nodeState identifies a run of a broker, and the version of its metadata.
type nodeState struct {
	node  *node.Node
	index uint64
}

func (a *API) describeNodes() []nodeState {
	nodes, _ := a.opt.Cluster.AvailableNodes() // without a node, connect fails
	states := make([]nodeState, len(nodes))
	for i, n := range nodes {
		states[i] = nodeState{n, uint64(n.Image().Index())}
	}
	return states
}

// withClient calls use with a client that no other call uses meanwhile. use reports whether the client may serve another call.
func (a *API) withClient(ctx context.Context, kept *keptClient, use func(client.Client) (isReusable bool)) error {
	state := a.describeNodes()
	adm := kept.take(state)
	if adm == nil {
		opened, err := a.connect(ctx, kept.opts...)
		if err != nil {
			return err
		}
		adm = &opened
	}
	if !use(*adm) || !kept.keep(adm, state) {
		adm.Close()
	}
	return nil
}

// take returns the idle client if it has seen only that state, and otherwise nil.
func (k *keptClient) take(state []nodeState) *client.Client {
	k.mu.Lock()
	adm, isCurrent := k.idle, slices.Equal(k.state, state)
	k.idle, k.state = nil, nil
	k.mu.Unlock()
	if adm != nil && !isCurrent {
		adm.Close()
		return nil
	}
	return adm
}

// keep reports whether the client has become the idle one.
func (k *keptClient) keep(adm *client.Client, state []nodeState) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.isClosed || k.idle != nil {
		return false
	}
	k.idle, k.state = adm, state
	return true
}

func (k *keptClient) close() {
	k.mu.Lock()
	adm := k.idle
	k.idle, k.isClosed = nil, true
	k.mu.Unlock()
	if adm != nil {
		adm.Close()
	}
}
