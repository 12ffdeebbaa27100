package chaos

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// rpcFaultsVariable holds a child's seed for inter-node RPC faults. Empty disables them.
const rpcFaultsVariable = "JOCKO_SIM_ROUGH"

// injectRPCFaults adds inter-node RPC faults to env if the parent requested them.
func injectRPCFaults(env *node.Env) {
	seed, err := strconv.ParseUint(os.Getenv(rpcFaultsVariable), 10, 64)
	if err != nil {
		return
	}
	faults := &rpcFaults{lifetime: context.Background(), rnd: rand.New(rand.NewPCG(seed, uint64(os.Getpid())))}
	env.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &faultyConn{conn, faults}, nil
	}
	faults.inject(env)
}

// InjectCallFaults makes a node delay, duplicate or reorder some of its calls and fetches. Late calls end with ctx. It takes
// ownership of r.
func InjectCallFaults(ctx context.Context, env *node.Env, r *rand.Rand) {
	(&rpcFaults{lifetime: ctx, rnd: r}).inject(env)
}

// InjectLateCalls makes a node send some of its calls again, up to maxDelay later, as a connection that was stalled
// delivers a request after its retry. It favors rare APIs: about one in sqrt(n) of an API's calls is repeated after n of
// them. It skips the calls for which exempt returns true. Late calls end with ctx. It takes ownership of r.
func InjectLateCalls(ctx context.Context, env *node.Env, r *rand.Rand, maxDelay time.Duration, exempt func(protocol.Message) bool) {
	calls := &lateCalls{faults: rpcFaults{lifetime: ctx, rnd: r}, maxDelay: maxDelay, exempt: exempt, counts: map[protocol.Key]int{}}
	env.Calls = func(transport rpc.Caller) rpc.Caller { return lateCaller{transport, calls} }
}

type lateCalls struct {
	faults   rpcFaults
	maxDelay time.Duration
	exempt   func(protocol.Message) bool
	counts   map[protocol.Key]int // guarded by faults.mu
}

type lateCaller struct {
	transport rpc.Caller
	*lateCalls
}

// Call implements rpc.Caller.
func (c lateCaller) Call(ctx context.Context, to metadata.BrokerID, request protocol.Message) (rpc.Response, error) {
	c.faults.mu.Lock()
	c.counts[request.Key()]++
	n := c.counts[request.Key()]
	c.faults.mu.Unlock()
	if !c.exempt(request) && c.faults.draw(1+int(math.Sqrt(float64(n)))) == 0 {
		delay := time.Duration(c.faults.draw(int(c.maxDelay.Milliseconds()))) * time.Millisecond
		c.faults.sendLate(request, delay, func(ctx context.Context, duplicate protocol.Message) {
			_, _ = c.transport.Call(ctx, to, duplicate) // its sender no longer waits for the response
		})
	}
	return c.transport.Call(ctx, to, request)
}

func (f *rpcFaults) inject(env *node.Env) {
	env.Calls = func(transport rpc.Caller) rpc.Caller { return &faultyCaller{transport, f} }
	env.Fetches = func(transport rpc.Fetcher) rpc.Fetcher { return &faultyFetcher{transport, f} }
}

type rpcFaults struct {
	// lifetime ends the late calls. Virtual time stops with its test, so a call that waited for a timeout would never return.
	lifetime context.Context

	mu        sync.Mutex
	rnd       *rand.Rand
	nextStall time.Time // of a connection; zero before the first write
}

// drawStall returns how long the connection that is about to write stalls, which is usually 0. A node stalls one connection
// every 20 seconds on average. Most writes are replica fetches, so the node's other fetchers usually continue meanwhile.
func (f *rpcFaults) drawStall() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Now().Before(f.nextStall) {
		return 0
	}
	isStarting := f.nextStall.IsZero()
	f.nextStall = time.Now().Add(time.Duration(5+f.rnd.IntN(30)) * time.Second)
	if isStarting {
		return 0
	}
	return time.Duration(f.rnd.IntN(5000)) * time.Millisecond
}

// draw returns a random number in [0, n).
func (f *rpcFaults) draw(n int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rnd.IntN(n)
}

// faultyConn delays or stalls some writes and closes the connection after others, so that the peer may execute a request whose
// response is lost and then receive a retry.
type faultyConn struct {
	net.Conn
	faults *rpcFaults
}

func (c *faultyConn) Write(b []byte) (int, error) {
	time.Sleep(c.faults.drawStall())
	fault := c.faults.draw(10_000)
	if fault < 100 {
		time.Sleep(time.Duration(c.faults.draw(150)) * time.Millisecond)
	}
	n, err := c.Conn.Write(b)
	if fault >= 100 && fault < 103 {
		_ = c.Conn.(*net.TCPConn).CloseWrite() // data already sent still arrives
		time.AfterFunc(time.Millisecond, func() { _ = c.Conn.Close() })
	}
	return n, err
}

// faultyCaller reorders requests to other nodes. This simulates a paused node, which on resuming executes old
// requests alongside their retries.
type faultyCaller struct {
	transport rpc.Caller
	faults    *rpcFaults
}

// Call implements rpc.Caller.
func (c *faultyCaller) Call(ctx context.Context, to metadata.BrokerID, request protocol.Message) (rpc.Response, error) {
	fault := c.faults.beforeSend(100, request, func(ctx context.Context, duplicate protocol.Message) {
		_, _ = c.transport.Call(ctx, to, duplicate)
	})
	time.Sleep(fault.delay)
	if fault.err != nil {
		return rpc.Response{}, fault.err
	}
	return c.transport.Call(ctx, to, request)
}

// faultyFetcher is faultyCaller for Fetch requests.
type faultyFetcher struct {
	transport rpc.Fetcher
	faults    *rpcFaults
}

// Fetch implements rpc.Fetcher. It interrupts the transport's loop for a fault, so that other responses can overtake.
func (c *faultyFetcher) Fetch(ctx context.Context, to metadata.BrokerID, request *protocol.FetchRequest, next rpc.NextFetch) error {
	drawFault := func() sendFault { // rarely, because followers back off after each lost Fetch
		return c.faults.beforeSend(1000, request, func(ctx context.Context, duplicate protocol.Message) {
			_ = c.transport.Fetch(ctx, to, duplicate.(*protocol.FetchRequest),
				func(*protocol.FetchResponse, *protocol.Frame) *protocol.FetchRequest { return nil })
		})
	}
	for fault := drawFault(); request != nil; {
		time.Sleep(fault.delay)
		if fault.err != nil {
			return fault.err
		}
		err := c.transport.Fetch(ctx, to, request, func(r *protocol.FetchResponse, f *protocol.Frame) *protocol.FetchRequest {
			if request = next(r, f); request == nil {
				return nil
			}
			if fault = drawFault(); fault != (sendFault{}) {
				return nil
			}
			return request
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sendFault delays a request, or fails it instead of sending it.
type sendFault struct {
	delay time.Duration
	err   error
}

// beforeSend injects each fault into one of n requests. It passes late copies of request to send.
func (f *rpcFaults) beforeSend(n int, request protocol.Message, send func(context.Context, protocol.Message)) sendFault {
	fault, delay := f.draw(n), time.Duration(f.draw(1000))*time.Millisecond
	switch fault {
	case 0: // later calls overtake it
		return sendFault{delay: delay / 10}
	case 1: // duplicated after later calls
		f.sendLate(request, delay, send)
	case 2: // delivered only after the caller has timed out
		f.sendLate(request, delay, send)
		return sendFault{err: fmt.Errorf("no response yet: %w", protocol.ErrRequestTimedOut)}
	}
	return sendFault{}
}

// sendLate passes a copy of request to send after delay.
func (f *rpcFaults) sendLate(request protocol.Message, delay time.Duration, send func(context.Context, protocol.Message)) {
	key := request.Key()
	e := protocol.NewEncoder()
	request.Encode(e, key.MaxVersion())
	duplicate := key.NewRequest()
	if err := duplicate.Decode(protocol.NewDecoder(e.Bytes()), key.MaxVersion()); err != nil {
		panic(fmt.Sprintf("BUG: %v can't be copied: %v", key, err))
	}
	time.AfterFunc(delay, func() {
		ctx, cancel := context.WithTimeout(f.lifetime, CallTimeout)
		defer cancel()
		send(ctx, duplicate)
	})
}
