package quota

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// record returns a quota for an entity written as "user=alice,client-id", where a type without a name is the default.
func record(entity string, kind Kind, value float64) *protocol.ClientQuotaRecord {
	r := &protocol.ClientQuotaRecord{Key: Keys[kind], Value: value}
	for part := range strings.SplitSeq(entity, ",") {
		c := protocol.ClientQuotaRecordEntityData{EntityType: part}
		if typ, name, ok := strings.Cut(part, "="); ok {
			c.EntityType, c.EntityName = typ, &name
		}
		r.Entity = append(r.Entity, c)
	}
	return r
}

func newTestManager(records ...*protocol.ClientQuotaRecord) *Manager {
	m := NewManager(time.Second, time.Second)
	m.Load(slices.Values(records))
	return m
}

// TestPrecedence checks every combination of the eight levels in Kafka's documentation.
func TestPrecedence(t *testing.T) {
	levels := []struct {
		entity                     string
		sharedByUsers, sharedByIDs bool
	}{
		{entity: "user=alice,client-id=app"},
		{entity: "user=alice,client-id"},
		{entity: "user=alice", sharedByIDs: true},
		{entity: "user,client-id=app"},
		{entity: "user,client-id"},
		{entity: "user", sharedByIDs: true},
		{entity: "client-id=app", sharedByUsers: true},
		{entity: "client-id", sharedByUsers: true},
	}
	for set := 1; set < 1<<len(levels); set++ {
		var records []*protocol.ClientQuotaRecord
		for i, l := range levels {
			if set>>i&1 != 0 {
				records = append(records, record(l.entity, Produce, float64(100+i)))
			}
		}
		m := newTestManager(records...)
		b := m.Find(Produce, "alice", "app")
		if got, want := b.Capacity(), int(records[0].Value); got != want {
			t.Fatalf("levels %08b: got limit %d, want %d", set, got, want)
		}
		l := levels[int(records[0].Value)-100]
		if len(records) == 1 && ((m.Find(Produce, "bob", "app") == b) != l.sharedByUsers ||
			(m.Find(Produce, "alice", "other") == b) != l.sharedByIDs) {
			t.Errorf("%s: the bucket is shared by the wrong clients", l.entity)
		}
		if m.Find(Fetch, "alice", "app") != nil {
			t.Fatal("a produce quota applies to fetches")
		}
	}
}

func TestDebtSurvivesReloadAndSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quota := record("client-id", Produce, 1000)
		m := newTestManager(quota)
		if got := m.Find(Produce, "u", "app").Charge(201_000); got != 200*time.Second {
			t.Fatalf("got throttle time %v, want 200s", got)
		}
		m.Load(slices.Values([]*protocol.ClientQuotaRecord{quota, record("user=bob", Fetch, 1)}))
		for i := range 100_000 {
			m.Find(Produce, "u", strconv.Itoa(i)).Charge(1)
			time.Sleep(time.Millisecond)
		}
		if len(m.buckets) > 2048 {
			t.Errorf("%d buckets are retained", len(m.buckets))
		}
		if got := m.Find(Produce, "u", "app").Throttle(); got != 100*time.Second {
			t.Errorf("got throttle time %v, want 100s", got)
		}
		m.Load(slices.Values([]*protocol.ClientQuotaRecord{record("client-id", Produce, 2000)}))
		if got := m.Find(Produce, "u", "app").Throttle(); got != 0 {
			t.Errorf("got throttle time %v after the quota was raised, want 0", got)
		}
	})
}

func TestConnectionRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestManager(record("ip", Connection, 10), record("ip=10.0.0.2", Connection, 50))
		accepted := make(map[string]int)
		for range 10_000 {
			for _, ip := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"} {
				if _, ok := m.ChargeConnection("PLAINTEXT", netip.MustParseAddr(ip)); ok {
					accepted[ip]++
				}
			}
			time.Sleep(time.Millisecond)
		}
		for ip, want := range map[string]int{"10.0.0.1": 110, "10.0.0.2": 550, "10.0.0.3": 110} {
			if got := accepted[ip]; got < want-1 || got > want {
				t.Errorf("%s: got %d connections in 10 s, want %d with the burst", ip, got, want)
			}
		}
	})
}
