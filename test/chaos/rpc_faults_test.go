package chaos

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// silentPeer never responds, and counts the calls that wait for it.
type silentPeer struct{ waiting atomic.Int32 }

func (p *silentPeer) Call(ctx context.Context, _ metadata.BrokerID, _ protocol.Message) (rpc.Response, error) {
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	<-ctx.Done()
	return rpc.Response{}, ctx.Err()
}

// A late call that still waited when a history ended would fail that history as a deadlock.
func TestLateCallsEndWithTheirContext(t *testing.T) {
	const maxDelay = time.Second
	injectors := map[string]func(context.Context, *node.Env, *rand.Rand){
		"call faults": InjectCallFaults,
		"late calls": func(ctx context.Context, env *node.Env, r *rand.Rand) {
			InjectLateCalls(ctx, env, r, maxDelay, func(protocol.Message) bool { return false })
		},
	}
	for name, inject := range injectors {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				history, endHistory := context.WithCancel(t.Context())
				defer endHistory()
				var env node.Env
				inject(history, &env, rand.New(rand.NewPCG(1, 1)))
				peer := new(silentPeer)
				caller := env.Calls(peer)

				abandoned, abandon := context.WithCancel(t.Context())
				abandon() // only the late copies wait
				for range 500 {
					_, _ = caller.Call(abandoned, 1, new(protocol.UploadPartitionsRequest))
				}
				time.Sleep(maxDelay)
				if peer.waiting.Load() == 0 {
					t.Fatal("no call was sent late")
				}

				endHistory()
				synctest.Wait()
				if waiting := peer.waiting.Load(); waiting > 0 {
					t.Errorf("%d late calls still wait", waiting)
				}
			})
		})
	}
}
