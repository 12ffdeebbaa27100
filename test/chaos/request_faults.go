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

// FaultKind is a fault that the proxy applies to a request.
type FaultKind int

const (
	faultNone         FaultKind = iota
	faultDelay                  // delayed, along with later requests on its connection
	faultReorder                // sent after the next one
	faultDuplicate              // sent twice in a row
	faultReplay                 // sent, and sent again later on another connection
	faultDropRequest            // the connection is cut before it is sent
	faultDropResponse           // sent, but the connection is closed instead of responding
	faultKinds
)

var faultNames = [faultKinds]string{
	"passed", "delayed", "overtaken", "twice", "late", "unsent",
	"response dropped",
}

// requestFault is the fault for one request and its delay.
type requestFault struct {
	kind  FaultKind
	after time.Duration
}

// RequestFaults picks random faults for requests. The zero value and nil always pick faultNone.
type RequestFaults struct {
	mu     sync.Mutex
	rnd    *rand.Rand
	rates  map[protocol.Key]faultRates
	counts map[protocol.Key]*[faultKinds]int
}

// faultRates holds the probability of each fault per 10,000 requests.
type faultRates [faultKinds]int

// transactionalKeys are the APIs of a transaction other than Produce.
var transactionalKeys = []protocol.Key{
	protocol.InitProducerId, protocol.AddPartitionsToTxn, protocol.AddOffsetsToTxn,
	protocol.TxnOffsetCommit, protocol.EndTxn,
}

// NewRequestFaults returns faults for Produce and transactional requests. replayTxnRequests enables late replays of
// EndTxn and TxnOffsetCommit. With transactions version 1, a broker cannot tell those from requests of the
// producer's next transaction (the gap that KIP-890 closes), so they break exactly-once on Apache Kafka too.
func NewRequestFaults(seed uint64, replayTxnRequests bool) *RequestFaults {
	m := &RequestFaults{
		rnd: rand.New(rand.NewPCG(seed, 5)), rates: map[protocol.Key]faultRates{},
		counts: map[protocol.Key]*[faultKinds]int{},
	}
	for _, k := range transactionalKeys {
		m.rates[k] = faultRates{
			faultDelay: 400, faultReorder: 200, faultDuplicate: 600, faultReplay: 600,
			faultDropRequest:  40,
			faultDropResponse: 80,
		}
	}
	m.rates[protocol.Produce] = faultRates{
		faultDelay: 200, faultReorder: 200, faultDuplicate: 400, faultReplay: 400,
		faultDropRequest:  20,
		faultDropResponse: 40,
	}
	if !replayTxnRequests {
		for _, k := range []protocol.Key{protocol.TxnOffsetCommit, protocol.EndTxn} {
			o := m.rates[k]
			o[faultReplay] = 0
			m.rates[k] = o
		}
	}
	// A repeated InitProducerId fences the producer. That is correct but slow, so keep it rare.
	m.rates[protocol.InitProducerId] = faultRates{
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
	o, ok := m.rates[k]
	if !ok {
		return requestFault{}
	}
	f := requestFault{kind: faultNone}
	n := m.rnd.IntN(10_000)
	for kind := faultDelay; kind < faultKinds; kind++ {
		n -= o[kind]
		if n < 0 {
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

// Summary returns how often each fault was injected.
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
