//go:build differential

package interop

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

// runner runs one scenario against one broker and records its requests and responses.
type runner struct {
	s         *side
	apis      map[int16][2]int16
	rnd       *rand.Rand
	name      string // prefix of the scenario's group and transactional IDs
	round     int
	topic     string // the topic of this round
	partition int32  // the partition of topic reserved for this scenario
	conn      *wire.Conn
	aliases   *idAliases
	steps     []step
}

// step is one request and its outcome.
type step struct {
	req  kmsg.Request
	got  outcome
	took time.Duration
}

// String returns the outcome with the error codes and ids in it, in one line.
func (s step) String() string {
	var facts []string
	for path, v := range s.got.tree {
		if !strings.HasSuffix(path, ".len") || v != "0" {
			facts = append(facts, path+"="+v)
		}
	}
	slices.Sort(facts)
	return fmt.Sprintf("%s after %d ms %.700s", s.got.status, s.took.Milliseconds(),
		strings.Join(facts, " "))
}

// responseTimeout bounds the wait for any response. No timeout in a scenario is longer.
const responseTimeout = 10 * time.Second

// timeoutOf returns how long to wait for the response to req. Kafka never responds to some empty inter-broker
// requests.
func timeoutOf(req kmsg.Request) time.Duration {
	switch req := req.(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		if req.Version >= 4 && len(req.Transactions) == 0 {
			return 2 * time.Second
		}
	case *kmsg.WriteTxnMarkersRequest:
		return 2 * time.Second
	}
	return responseTimeout
}

// transientTimeout bounds how long a request is retried after a transient error.
const transientTimeout = 3 * time.Second

// transientCodes are COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR and
// CONCURRENT_TRANSACTIONS, which Produce reports as NOT_ENOUGH_REPLICAS before version 12.
var transientCodes = []int16{14, 15, 16, 51, 19}

func checksum(s string) uint32 { return crc32.ChecksumIEEE([]byte(s)) }

func (p *runner) close() {
	if p.conn != nil {
		p.conn.Close()
	}
}

// withVersion sets req to a random version between low and high, limited to the versions served.
func withVersion[R kmsg.Request](p *runner, req R, low, high int16) R {
	served, ok := p.apis[req.Key()]
	if !ok {
		served[1] = req.MaxVersion()
	}
	low = min(max(low, served[0]), served[1])
	high = max(min(high, served[1]), low)
	req.SetVersion(low + int16(p.rnd.IntN(int(high-low)+1)))
	return req
}

// anyVersion sets a request to any version that is served.
func anyVersion[R kmsg.Request](p *runner, req R) R { return withVersion(p, req, 0, 1000) }

// request sends req, retrying transient errors, and returns the response, or an empty response if there is none.
func request[A kmsg.Response](p *runner, req kmsg.Request) A {
	began := time.Now()
	resp, status := p.roundTrip(req)
	for isTransient(resp) && time.Since(began) < transientTimeout {
		sleep(5 * time.Millisecond)
		resp, status = p.roundTrip(req)
	}
	return p.record(req, resp, status, time.Since(began)).(A)
}

// send sends a request whose response is only recorded for comparison.
func (p *runner) send(req kmsg.Request) { _ = request[kmsg.Response](p, req) }

// requestUntilReady repeats req for up to transientTimeout until ready accepts the response, and records only the
// last response. It is for effects that a broker applies asynchronously.
func requestUntilReady[A kmsg.Response](p *runner, req kmsg.Request, ready func(A) bool) A {
	began := time.Now()
	for {
		resp, status := p.roundTrip(req)
		good := status == "response" && !isTransient(resp) && ready(resp.(A))
		if good || time.Since(began) > transientTimeout || p.conn == nil {
			return p.record(req, resp, status, time.Since(began)).(A)
		}
		sleep(10 * time.Millisecond)
	}
}

// sleep gives a broker time for its background work.
func sleep(d time.Duration) { <-time.After(d) }

func (p *runner) roundTrip(req kmsg.Request) (kmsg.Response, string) {
	if p.conn == nil {
		c, err := wire.Dial(p.s.broker.Addr)
		if err != nil {
			return nil, "no connection: " + err.Error()
		}
		p.conn = c
	}
	p.conn.Timeout = timeoutOf(req)
	if err := p.conn.Send(req); err != nil {
		p.disconnect()
		return nil, "closed"
	}
	resp, status := receive(p.conn, req)
	if status != "response" {
		p.disconnect()
	}
	return resp, status
}

func (p *runner) disconnect() {
	p.conn.Close()
	p.conn = nil
}

func receive(c *wire.Conn, req kmsg.Request) (kmsg.Response, string) {
	frame, err := c.ReceiveFrame()
	if err != nil {
		return nil, failureStatus(err)
	}
	resp, err := wire.Decode(req, frame)
	if err != nil {
		return nil, "undecodable response: " + err.Error()
	}
	return resp, "response"
}

// pendingRequest is an in-flight request on its own connection.
type pendingRequest struct {
	p     *runner
	conn  *wire.Conn
	req   kmsg.Request
	began time.Time
}

// begin sends a request whose response depends on later requests.
func (p *runner) begin(req kmsg.Request) *pendingRequest {
	w := &pendingRequest{p: p, req: req, began: time.Now()}
	c, err := wire.Dial(p.s.broker.Addr)
	if err != nil {
		return w
	}
	c.Timeout = timeoutOf(req)
	if err := c.Send(req); err != nil {
		c.Close()
		return w
	}
	w.conn = c
	return w
}

// await waits for the response to a request started by begin.
func await[A kmsg.Response](w *pendingRequest) A {
	if w.conn == nil {
		return w.p.record(w.req, nil, "no connection", 0).(A)
	}
	defer w.conn.Close()
	resp, status := receive(w.conn, w.req)
	return w.p.record(w.req, resp, status, time.Since(w.began)).(A)
}

// record stores a step and returns its response, or an empty response if there is none.
func (p *runner) record(req kmsg.Request, resp kmsg.Response, status string,
	took time.Duration,
) kmsg.Response {
	got := outcome{status: status}
	if resp != nil {
		p.filterListings(resp)
		if fetched, ok := resp.(*kmsg.ShareFetchResponse); ok {
			joinAcquired(fetched)
		}
		p.aliases.learn(resp)
		got.tree = flattenWithAliases(p.s, p.aliases, resp)
	} else {
		resp = req.ResponseKind()
	}
	p.steps = append(p.steps, step{req: req, got: got, took: took})
	return resp
}

// filterListings removes other scenarios' groups and transactions from a list response.
func (p *runner) filterListings(resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.ListGroupsResponse:
		resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
			return !p.inScope(g.Group)
		})
	case *kmsg.ListTransactionsResponse:
		resp.TransactionStates = slices.DeleteFunc(resp.TransactionStates,
			func(s kmsg.ListTransactionsResponseTransactionState) bool { return !p.inScope(s.TransactionalID) })
	}
}

func (p *runner) inScope(name string) bool { return strings.HasPrefix(name, p.name+"-") }

// scoped returns name with the scenario's prefix.
func (p *runner) scoped(name string) string { return p.name + "-" + name }

// isTransient reports whether a response contains a transient error code, or a transaction whose markers are still
// being written.
func isTransient(resp kmsg.Response) bool {
	switch resp := resp.(type) {
	case nil:
		return false
	case *kmsg.DescribeTransactionsResponse:
		for _, s := range resp.TransactionStates {
			if strings.HasPrefix(s.State, "Prepare") {
				return true
			}
		}
	case *kmsg.ListTransactionsResponse:
		for _, s := range resp.TransactionStates {
			if strings.HasPrefix(s.TransactionState, "Prepare") {
				return true
			}
		}
	}
	return hasTransientCode(reflect.ValueOf(resp).Elem())
}

func hasTransientCode(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			name := v.Type().Field(i).Name
			if name == "ErrorCode" && slices.Contains(transientCodes, int16(v.Field(i).Int())) {
				return true
			}
			if name != "UnknownTags" && hasTransientCode(v.Field(i)) {
				return true
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Struct {
			return false
		}
		for i := range v.Len() {
			if hasTransientCode(v.Index(i)) {
				return true
			}
		}
	}
	return false
}

func oneOf[T any](p *runner, from ...T) T { return from[p.rnd.IntN(len(from))] }
