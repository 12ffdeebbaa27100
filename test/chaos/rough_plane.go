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

// roughVariable holds the seed by which a child mistreats what it says to other nodes; "": it leaves that
// alone.
const roughVariable = "JOCKO_SIM_ROUGH"

// roughPlane makes it hard for a child to speak with other nodes, if its parent wants that.
func roughPlane(env *node.Env) {
	seed, err := strconv.ParseUint(os.Getenv(roughVariable), 10, 64)
	if err != nil {
		return
	}
	faults := &roughFaults{rnd: rand.New(rand.NewPCG(seed, uint64(os.Getpid())))}
	env.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &roughConn{conn, faults}, nil
	}
	env.Calls = func(plane rpc.Caller) rpc.Caller { return &roughCaller{plane, faults} }
}

// RoughCalls returns a caller of which some calls come late, twice or out of order. It keeps r for itself.
func RoughCalls(plane rpc.Caller, r *rand.Rand) rpc.Caller {
	return &roughCaller{plane, &roughFaults{rnd: r}}
}

type roughFaults struct {
	mu  sync.Mutex
	rnd *rand.Rand
}

// draw returns one of n numbers.
func (f *roughFaults) draw(n int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rnd.IntN(n)
}

// roughConn holds up what is sent now and then. Some connections end when something was sent: the other node may
// carry out a request whose answer never comes, and is asked again.
type roughConn struct {
	net.Conn
	faults *roughFaults
}

func (c *roughConn) Write(b []byte) (int, error) {
	fault := c.faults.draw(10_000)
	if fault < 100 {
		time.Sleep(time.Duration(c.faults.draw(150)) * time.Millisecond)
	}
	n, err := c.Conn.Write(b)
	if fault >= 100 && fault < 103 {
		_ = c.Conn.(*net.TCPConn).CloseWrite() // what was sent arrives
		time.AfterFunc(time.Millisecond, func() { _ = c.Conn.Close() })
	}
	return n, err
}

// roughCaller has requests reach other nodes out of their order. A node that was paused does that: when it goes on, it
// carries out what had come before the pause, beside what was asked again since.
type roughCaller struct {
	plane  rpc.Caller
	faults *roughFaults
}

// Call implements rpc.Caller.
func (c *roughCaller) Call(ctx context.Context, to metadata.BrokerID, request protocol.Message) (rpc.Answer, error) {
	of := 100
	if request.Key() == protocol.Fetch {
		of = 1000 // after each one that is lost followers wait a little
	}
	fault, late := c.faults.draw(of), time.Duration(c.faults.draw(1000))*time.Millisecond
	switch fault {
	case 0: // later calls overtake it
		time.Sleep(late / 10)
	case 1: // it comes once more, after later calls
		c.callLate(to, request, late)
	case 2: // it comes only when the caller has given it up
		c.callLate(to, request, late)
		return rpc.Answer{}, fmt.Errorf("no answer yet: %w", protocol.ErrRequestTimedOut)
	}
	return c.plane.Call(ctx, to, request)
}

// callLate sends a copy of a request after a while, and drops the answer.
func (c *roughCaller) callLate(to metadata.BrokerID, request protocol.Message, late time.Duration) {
	key := request.Key()
	e := protocol.NewEncoder()
	request.Encode(e, key.MaxVersion())
	again := key.NewRequest()
	if err := again.Decode(protocol.NewDecoder(e.Bytes()), key.MaxVersion()); err != nil {
		panic(fmt.Sprintf("BUG: %v can't be copied: %v", key, err))
	}
	time.AfterFunc(late, func() {
		ctx, cancel := context.WithTimeout(context.Background(), CallTimeout)
		defer cancel()
		_, _ = c.plane.Call(ctx, to, again)
	})
}
