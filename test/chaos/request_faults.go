package chaos

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// FaultKind is what becomes of a request in a proxy.
type FaultKind int

const (
	faultNone         FaultKind = iota
	faultDelay                  // held back, and with it all that follow on its connection
	faultReorder                // sent after the next one
	faultDuplicate              // sent twice in a row
	faultReplay                 // sent, and sent again later on another connection
	faultDropRequest            // the connection is cut before it is sent
	faultDropResponse           // sent, and the connection is cut instead of the answer
	faultKinds
)

var faultNames = [faultKinds]string{
	"passed", "delayed", "overtaken", "twice", "late", "unsent",
	"unanswered",
}

// requestFault is what becomes of one request; after is how long it takes.
type requestFault struct {
	kind  FaultKind
	after time.Duration
}

// RequestFaults draws what happens to requests. Its zero and nil values draw faultNone.
type RequestFaults struct {
	mu     sync.Mutex
	rnd    *rand.Rand
	odds   map[protocol.Key]faultOdds
	counts map[protocol.Key]*[faultKinds]int
}

// faultOdds are how many requests of 10,000 meet each fault.
type faultOdds [faultKinds]int

// transactionalKeys are the requests that make a transaction, beside those of producing.
var transactionalKeys = []protocol.Key{
	protocol.InitProducerId, protocol.AddPartitionsToTxn, protocol.AddOffsetsToTxn,
	protocol.TxnOffsetCommit, protocol.EndTxn,
}

// NewRequestFaults treats the requests that write in a transaction, or by a sequence. With
// transactions version 1 nothing tells an old EndTxn or TxnOffsetCommit from one of the next
// transaction of the same producer (the hole that KIP-890 closes), so holes says whether these may
// come late; to a broker of Kafka's they do harm then.
func NewRequestFaults(seed uint64, holes bool) *RequestFaults {
	m := &RequestFaults{
		rnd: rand.New(rand.NewPCG(seed, 5)), odds: map[protocol.Key]faultOdds{},
		counts: map[protocol.Key]*[faultKinds]int{},
	}
	for _, k := range transactionalKeys {
		m.odds[k] = faultOdds{
			faultDelay: 400, faultReorder: 200, faultDuplicate: 600, faultReplay: 600,
			faultDropRequest:  40,
			faultDropResponse: 80,
		}
	}
	m.odds[protocol.Produce] = faultOdds{
		faultDelay: 200, faultReorder: 200, faultDuplicate: 400, faultReplay: 400,
		faultDropRequest:  20,
		faultDropResponse: 40,
	}
	if !holes {
		for _, k := range []protocol.Key{protocol.TxnOffsetCommit, protocol.EndTxn} {
			o := m.odds[k]
			o[faultReplay] = 0
			m.odds[k] = o
		}
	}
	// A second InitProducerId with a transactional id fences the first one's producer: right, and
	// costly.
	m.odds[protocol.InitProducerId] = faultOdds{
		faultDelay: 400, faultDuplicate: 300, faultReplay: 100, faultDropRequest: 40,
		faultDropResponse: 80,
	}
	return m
}

func (m *RequestFaults) draw(k protocol.Key) requestFault {
	if m == nil {
		return requestFault{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	o, treated := m.odds[k]
	if !treated {
		return requestFault{}
	}
	f := requestFault{kind: faultNone}
	n := m.rnd.IntN(10_000)
	for kind := faultDelay; kind < faultKinds; kind++ {
		if n -= o[kind]; n < 0 {
			f.kind = kind
			break
		}
	}
	switch f.kind {
	case faultDelay:
		f.after = time.Duration(1+m.rnd.IntN(150)) * time.Millisecond
	case faultReorder:
		f.after = 20 * time.Millisecond
	case faultReplay: // within the same transaction or, mostly, a later one
		f.after = time.Duration(1+m.rnd.IntN(800)) * time.Millisecond
	}
	if m.counts[k] == nil {
		m.counts[k] = new([faultKinds]int)
	}
	m.counts[k][f.kind]++
	return f
}

// Summary tells how often each fault was drawn.
func (m *RequestFaults) Summary() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var lines []string
	for _, k := range slices.Sorted(maps.Keys(m.counts)) {
		var b strings.Builder
		fmt.Fprintf(&b, "%v:", k)
		for kind, n := range m.counts[k] {
			fmt.Fprintf(&b, " %d %s", n, faultNames[kind])
		}
		lines = append(lines, b.String())
	}
	return strings.Join(lines, "; ")
}
