package chaos

import (
	"context"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Mutator derives malformed requests from valid ones.
type Mutator struct {
	rnd  *rand.Rand
	apis []protocol.ApiVersionsResponseApiVersion
}

// request is one of some API and version, filled at random.
func (m *Mutator) request() []byte {
	a := m.apis[m.rnd.IntN(len(m.apis))]
	key := protocol.Key(a.ApiKey)
	version := a.MinVersion + int16(m.rnd.IntN(int(a.MaxVersion-a.MinVersion)+1))
	if !key.Valid() || version < key.MinVersion() {
		version = key.MinVersion()
	}
	rq := key.NewRequest()
	m.fill(reflect.ValueOf(rq).Elem(), 0)
	return frame(rq, version, int32(m.rnd.Uint32()))
}

// fill gives fields values that are often plausible.
func (m *Mutator) fill(v reflect.Value, depth int) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.Type().Elem().Kind() == reflect.String && m.rnd.IntN(3) > 0 {
			s := m.name()
			v.Set(reflect.ValueOf(&s))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); f.CanSet() {
				m.fill(f, depth)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(m.records())
			return
		}
		n := m.rnd.IntN(3)
		if depth < 4 {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
			for i := range n {
				m.fill(v.Index(i), depth+1)
			}
		}
	case reflect.String:
		v.SetString(m.name())
	case reflect.Bool:
		v.SetBool(m.rnd.IntN(2) == 0)
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		values := []int64{
			0, 1, 2, -1, 3, 100, math.MaxInt8, math.MaxInt16, math.MinInt16,
			math.MaxInt32, math.MinInt32, math.MaxInt64, math.MinInt64,
		}
		v.SetInt(values[m.rnd.IntN(len(values))])
	}
}

func (m *Mutator) name() string {
	names := []string{
		"", "a", "mutant-topic", "../../etc/passwd", "a/b", "\x00",
		"__consumer_offsets", "cleanup.policy", "1", "0", strings.Repeat("n", 250), "ünïcode",
		"\xff\xfe",
	}
	return names[m.rnd.IntN(len(names))]
}

func (m *Mutator) records() []byte {
	b := record.NewBuilder(record.Codec(m.rnd.IntN(5)), 0)
	for range 1 + m.rnd.IntN(3) {
		b.Append(time.Now().UnixMilli(), nil, make([]byte, m.rnd.IntN(100)))
	}
	batch := clone(b.Build())
	for range m.rnd.IntN(3) {
		batch[m.rnd.IntN(len(batch))] ^= 1 << m.rnd.IntN(8)
	}
	return batch
}

// mutate corrupts a frame. It usually keeps the length prefix valid so that the broker parses the body.
func (m *Mutator) mutate(b []byte) []byte {
	if m.rnd.IntN(8) == 0 {
		return b // the random field values are enough
	}
	body := clone(b[4:])
	at := func() int { return m.rnd.IntN(len(body)) }
	for range 1 + m.rnd.IntN(3) {
		if len(body) < 8 {
			break
		}
		switch m.rnd.IntN(8) {
		case 0:
			body[at()] ^= 1 << m.rnd.IntN(8)
		case 1: // a length of 4 bytes
			i := m.rnd.IntN(len(body) - 4)
			binary.BigEndian.PutUint32(body[i:], []uint32{
				0, 1, math.MaxUint32, math.MaxInt32,
				1 << 31, uint32(len(body)), 1 << 20,
			}[m.rnd.IntN(7)])
		case 2: // one of 2 bytes
			i := m.rnd.IntN(len(body) - 2)
			binary.BigEndian.PutUint16(body[i:], []uint16{
				0, 1, math.MaxUint16, math.MaxInt16,
				1 << 15, uint16(len(body)),
			}[m.rnd.IntN(6)])
		case 3: // a varint that doesn't end
			i := at()
			for j := i; j < min(len(body), i+6); j++ {
				body[j] |= 0x80
			}
		case 4:
			body = body[:at()]
		case 5:
			body = append(body, make([]byte, m.rnd.IntN(50))...)
		case 6:
			i := at()
			body = slices.Insert(body, i, clone(body[i:min(len(body), i+16)])...)
		case 7:
			i := at()
			body = slices.Delete(body, i, min(len(body), i+1+m.rnd.IntN(8)))
		}
	}
	size := uint32(len(body))
	if m.rnd.IntN(20) == 0 {
		size = []uint32{
			0, 1, 7, size - 1, size + 1, 101 << 20, math.MaxInt32, 1 << 31,
			math.MaxUint32,
		}[m.rnd.IntN(9)]
	}
	return append(binary.BigEndian.AppendUint32(nil, size), body...)
}

// attack sends mutated requests, a few per connection, and discards the responses until ctx is done.
func (m *Mutator) attack(ctx context.Context, addr string, sent, responseBytes *atomic.Int64) {
	sink := make([]byte, 64<<10)
	for ctx.Err() == nil {
		nc, err := net.DialTimeout("tcp", addr, CallTimeout)
		if err != nil {
			continue // so many at once that the backlog is full
		}
		// a request may ask to wait for long
		_ = nc.SetDeadline(time.Now().Add(100 * time.Millisecond))
		for range 1 + m.rnd.IntN(8) {
			if _, err := nc.Write(m.mutate(m.request())); err != nil {
				break // closed, as it may be
			}
			sent.Add(1)
		}
		_ = nc.(*net.TCPConn).CloseWrite()
		for {
			n, err := nc.Read(sink)
			responseBytes.Add(int64(n))
			if err != nil {
				break
			}
		}
		nc.Close()
	}
}
