package hostile

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/protocol/schema"
)

// A Kind is a class of attacks.
type Kind string

// The kinds of attacks.
const (
	// Shape is one request with a long list, long strings or a costly pattern.
	Shape Kind = "shape"
	// Oversized is one request whose list is far longer than that of a Shape.
	Oversized Kind = "oversized"
	// Churn is a pipeline of requests that each name a new group, transactional ID, producer or topic, or a new
	// member or other entry within one group or transactional ID.
	Churn Kind = "churn"
	// Flood is many connections that pipeline requests with long lists and the longest waits, and never read.
	Flood Kind = "flood"
)

// An Attack is a sequence of requests for one version of an API.
type Attack struct {
	Name    string
	Kind    Kind
	Key     protocol.Key
	Version int16
	// Entries is the length of the attacked list, or 0. It may be changed.
	Entries int
	// Each of Connections sends Requests.
	Connections, Requests int

	shape shape
}

// AddsTrustedState reports whether the attack only accumulates what ACLs let a user create, and the broker does not bound.
func (a Attack) AddsTrustedState() bool {
	capped := []protocol.Key{protocol.AlterConfigs, protocol.IncrementalAlterConfigs, protocol.Fetch, protocol.ShareFetch}
	return a.Kind == Churn && !slices.Contains(capped, a.Key)
}

// An API is a key with the range of its versions that a broker serves.
type API struct {
	Key      protocol.Key
	Min, Max int16
}

// costlyPatterns are small expressions that are expensive to compile or to match.
var costlyPatterns = []string{
	strings.Repeat("(.?){1000}", 100) + "!",
	strings.Repeat("(.?)", 8000) + "!",
	strings.Repeat(`\pL`, 10_000),
	"(?i)" + strings.Repeat(`[B-\x{1E942}]`, 2000),
}

var compressedZeros = sync.OnceValue(func() []byte {
	return newBatch(record.Zstd, record.NoProducerID, make([]byte, record.FreeBytes-1024))
})

func batchOfNewProducer(serial int) []byte {
	return newBatch(record.None, record.ProducerID(serial), nil)
}

func isGroupOrTransactionalID(at path) bool {
	return strings.HasSuffix(at, ".GroupId") || strings.HasSuffix(at, "TransactionalId")
}

// Attacks returns the attacks on an API. Long lists have the given number of entries in the newest version that has
// them, and a tenth of that in the others.
func (t *Target) Attacks(api API, entries int) []Attack {
	var attacks []Attack
	m := loadRequests()[api.Key]
	seen := make(map[path]bool)
	for version := api.Max; version >= api.Min; version-- {
		add := func(kind Kind, name string, s shape, connections, requests int) {
			attacks = append(attacks, Attack{
				Name: fmt.Sprintf("%v v%d %s %s", api.Key, version, kind, name), Kind: kind, Key: api.Key, Version: version,
				Entries: s.count, Connections: connections, Requests: requests, shape: s,
			})
		}
		add(Shape, "long IDs", shape{longIDs: true}, 1, 1)
		var strs []path
		walk(m, version, "", m.Fields, func(at path, f *schema.Field) {
			if f.Type == "string" || f.Type == "bytes" {
				strs = append(strs, at)
			}
		})
		walk(m, version, "", m.Fields, func(at path, f *schema.Field) {
			isNew := !seen[at]
			seen[at] = true
			n := entries / 10
			if isNew {
				n = entries
			}
			if f.Array {
				add(Shape, "duplicate "+at, shape{list: at, count: n, longIDs: true}, 1, 1)
				add(Shape, "distinct "+at, shape{list: at, count: n, distinct: true}, 1, 1)
			}
			if !isNew {
				return
			}
			switch {
			case f.Array:
				for _, s := range strs {
					if !strings.HasPrefix(s+".", at+".") { // sent once, but perhaps handled once per entry
						add(Shape, at+" with long "+s, shape{list: at, count: n / 10, distinct: true, long: s}, 1, 1)
					}
				}
				add(Shape, "everything for "+at, shape{list: at, count: n / 10, null: true}, 1, 1)
				add(Oversized, at, shape{list: at, count: 15 * entries}, 1, 1)
				add(Flood, at, shape{list: at, count: n / 4, distinct: true, maxWaits: true}, 100, 2)
			case f.Type == "string" || f.Type == "bytes":
				add(Shape, "long "+at, shape{long: at}, 1, 1)
			case f.Type == "records":
				list := at[:strings.LastIndex(at, ".")]
				add(Flood, "compressed "+at, shape{records: func(int) []byte { return compressedZeros() }}, 50, 2)
				add(Churn, "producers", shape{list: list, count: n / 10, records: batchOfNewProducer}, 1, 100)
			}
			if f.Type == "string" && (strings.Contains(f.Name, "Regex") || strings.HasSuffix(f.Name, "Pattern")) {
				for i, p := range costlyPatterns {
					add(Shape, fmt.Sprintf("pattern %d in %s", i, at), shape{pattern: p, long: at}, 1, 1)
				}
			}
		})
		if version == api.Max {
			add(Flood, "small requests", shape{maxWaits: true, null: true}, 100, 20)
			within := func(name string, s shape) {
				if slices.ContainsFunc(strs, isGroupOrTransactionalID) {
					s.sameID = true
					add(Churn, name+" within one ID", s, 1, entries/10)
				}
			}
			within("small requests", shape{})
			for _, s := range strs {
				if strings.Contains(s, "MemberId") || strings.Contains(s, "InstanceId") {
					within("long "+s, shape{long: s})
				}
			}
			add(Churn, "long IDs", shape{longIDs: true}, 1, entries/10)
		}
	}
	return attacks
}
