package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// rpcFaultsVariable holds a child's seed for inter-node RPC faults. Empty disables them.
const rpcFaultsVariable = "JOCKO_SIM_ROUGH"

// injectRPCFaults adds inter-node RPC faults to env if the parent requested them.
func injectRPCFaults(env *node.Env) {
	seed, err := strconv.ParseUint(os.Getenv(rpcFaultsVariable), 10, 64)
	if err != nil {
		return
	}
	faults := &rpcFaults{rnd: rand.New(rand.NewPCG(seed, uint64(os.Getpid())))}
	env.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &faultyConn{conn, faults}, nil
	}
	env.Calls = func(transport rpc.Caller) rpc.Caller { return &faultyCaller{transport, faults} }
}

// NewFaultyCaller returns a caller that delays, duplicates or reorders some calls. It takes ownership of r.
func NewFaultyCaller(transport rpc.Caller, r *rand.Rand) rpc.Caller {
	return &faultyCaller{transport, &rpcFaults{rnd: r}}
}

type rpcFaults struct {
	mu  sync.Mutex
	rnd *rand.Rand
}

// draw returns a random number in [0, n).
func (f *rpcFaults) draw(n int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rnd.IntN(n)
}

// faultyConn delays some writes and closes the connection after others, so that the peer may execute a request whose
// response is lost and then receive a retry.
type faultyConn struct {
	net.Conn
	faults *rpcFaults
}

func (c *faultyConn) Write(b []byte) (int, error) {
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
	rates := 100
	if request.Key() == protocol.Fetch {
		rates = 1000 // followers back off after each lost Fetch
	}
	fault, delay := c.faults.draw(rates), time.Duration(c.faults.draw(1000))*time.Millisecond
	switch fault {
	case 0: // later calls overtake it
		time.Sleep(delay / 10)
	case 1: // duplicated after later calls
		c.callLate(to, request, delay)
	case 2: // delivered only after the caller has timed out
		c.callLate(to, request, delay)
		return rpc.Response{}, fmt.Errorf("no response yet: %w", protocol.ErrRequestTimedOut)
	}
	return c.transport.Call(ctx, to, request)
}

// callLate sends a copy of request after delay and discards the response.
func (c *faultyCaller) callLate(to metadata.BrokerID, request protocol.Message, delay time.Duration) {
	key := request.Key()
	e := protocol.NewEncoder()
	request.Encode(e, key.MaxVersion())
	duplicate := key.NewRequest()
	if err := duplicate.Decode(protocol.NewDecoder(e.Bytes()), key.MaxVersion()); err != nil {
		panic(fmt.Sprintf("BUG: %v can't be copied: %v", key, err))
	}
	time.AfterFunc(delay, func() {
		ctx, cancel := context.WithTimeout(context.Background(), CallTimeout)
		defer cancel()
		_, _ = c.transport.Call(ctx, to, duplicate)
	})
}
