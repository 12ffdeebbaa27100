package tenant

import (
	"context"
	"runtime"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A Gate limits how much work of one kind a tenant has in progress. Its further requests wait for its own earlier
// ones, and not in a queue that other tenants share.
type Gate int8

// The gates.
const (
	// Patterns is for compiling and matching regular expressions. It admits one caller, for at most half of the time.
	Patterns Gate = iota
	// Decompression is for decompressing batches. It admits half as many callers as there are decompression slots.
	Decompression
	// Lookups is for searching a log by timestamp, which reads and decompresses a stored batch.
	Lookups
	// Controller is for requests that the controller's goroutine executes.
	Controller
	// ShareState is for initializing the partitions of a share group in the background, which needs far more memory
	// while it runs than afterwards.
	ShareState
	// LargeRequests is for decoding and handling requests with long lists. It admits one caller per CPU.
	LargeRequests
	numGates
)

func newGates() [numGates]chan struct{} {
	return [...]chan struct{}{
		Patterns:      make(chan struct{}, 1),
		Decompression: make(chan struct{}, max(2, runtime.GOMAXPROCS(0))),
		Lookups:       make(chan struct{}, 2),
		Controller:    make(chan struct{}, 4),
		ShareState:    make(chan struct{}, 2),
		LargeRequests: make(chan struct{}, runtime.GOMAXPROCS(0)),
	}
}

// A Pass is permission to be inside a gate. The zero Pass is valid.
type Pass struct {
	// Waited reports whether the gate was full, so that the caller's permissions may have changed.
	Waited bool

	slots   chan struct{}
	entered time.Time // set only if the gate is paced
}

// Enter waits until the tenant may enter a gate. It fails with REQUEST_TIMED_OUT if it has to wait and ctx ends.
func (a *Account) Enter(ctx context.Context, g Gate) (Pass, error) {
	if a == nil {
		return Pass{}, nil
	}
	p := Pass{slots: a.gates[g]}
	select {
	case p.slots <- struct{}{}:
	default:
		p.Waited = true
		EndTurn(ctx)
		select {
		case p.slots <- struct{}{}:
		case <-ctx.Done():
			return Pass{}, protocol.ErrRequestTimedOut
		}
		// The scheduler runs a goroutine that another has woken before those that the network has. A queue of callers
		// that wake each other would starve all other connections.
		runtime.Gosched()
	}
	if g == Patterns {
		p.entered = time.Now()
	}
	return p, nil
}

// Leave gives up the pass. Call it once. It does not block.
func (p Pass) Leave() {
	switch {
	case p.slots == nil:
	case p.entered.IsZero():
		<-p.slots
	default:
		Pace(time.Since(p.entered), func() { <-p.slots })
	}
}

type turnKey struct{}

// WithTurn returns a context for requests that may be inside the gate LargeRequests. end leaves that gate, if they are. It
// must be safe for concurrent use.
func WithTurn(ctx context.Context, end func()) context.Context {
	return context.WithValue(ctx, turnKey{}, end)
}

// EndTurn makes the request of ctx leave the gate LargeRequests, if it is inside. That gate divides CPU time, so call
// this before waiting for anything else.
func EndTurn(ctx context.Context) {
	if end, ok := ctx.Value(turnKey{}).(func()); ok {
		end()
	}
}

// minPacedWork is the duration below which work is not worth a timer.
const minPacedWork = time.Millisecond

// Pace calls release after a pause as long as the work that has just ended, or at once if that was short. It does not
// block.
func Pace(work time.Duration, release func()) {
	if work < minPacedWork {
		release()
		return
	}
	time.AfterFunc(work, release)
}
