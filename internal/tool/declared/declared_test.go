package declared_test

import (
	"fmt"
	"hash/crc32"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/declared"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

func TestParseRejectsMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"topic: []":                                                    "line 1: unknown field topic: want topics",
		"topics:\n- name: a\n  partitons: 3":                           "line 3: unknown field partitons",
		"topics: {name: a}":                                            "line 1: want a list",
		"topics: [{name: a, partitions: many}]":                        "want a whole number",
		"topics: [{name: a, partitions: 0}]":                           "topic a: partitions must be at least 1",
		"topics: [{partitions: 1}]":                                    "topic number 1 has no name",
		"topics: [{name: a}, {name: a}]":                               "topic a is declared twice",
		"topics: [{name: __consumer_offsets}]":                         "the brokers create it",
		"topics: [{name: a, configs: {retention.ms: 7 weeks}}]":        "retention.ms: invalid duration",
		"topics: []\ntopics: []":                                       "already defined",
		"topics: []\n---\nusers: []":                                   "several YAML documents",
		"users: [{name: a, password: hunter2}]":                        "user a: password: want ${env:VARIABLE}",
		"users: [hunter2]":                                             "want lines of the form key: value",
		"users: [{name: a, password: '${env:UNSET}'}]":                 "variable UNSET is not set",
		"users: [{name: a, password: '${env:EMPTY}'}]":                 "is empty",
		"acls: [{operations: [read], topic: a}]":                       "ACL number 1: principal is missing",
		"acls: [{principal: a, operations: [read]}]":                   "the resource is missing",
		"acls: [{principal: a, operations: [raed], topic: a}]":         "unknown operation raed",
		"acls: [{principal: a, operations: [producer], group: g}]":     "none for GROUP g",
		"acls: [{principal: a, operations: [read], topic: 'a*'}]":      "prefixed: true",
		"acls: [{principal: a, permission: no, topic: a}]":             "want allow or deny",
		"acls:\n- principal: a\n  host:":                               "line 3: host has no value",
		"acls: [{principal: a, host: ''}]":                             "host has no value",
		"acls: [{principal: a, permission: ''}]":                       "permission has no value",
		"acls: [{topic: '${env:T}'}]":                                  "only a password can refer",
		"users: [{name: a, password: ${env:P}}]":                       "needs quotes",
		"quotas: [{user: '*'}]":                                        "write <default>",
		"schemas: [{file: a.avsc}]":                                    "schema number 1: subject is missing",
		"schemas: [{subject: a}]":                                      "give either file or schema",
		"schemas: [{subject: a, schema: x}]":                           "type: it is required",
		"schemas: [{subject: a, file: none.avsc}]":                     "none.avsc",
		"schemas: [{subject: a, references: [{nmae: b}]}]":             "unknown field nmae: want name, subject",
		"schemas: [{subject: a, file: a.json, compatibility: all}]":    "compatibility: want backward",
		"quotas: [{user: a}]":                                          "quota user=a: limits is missing",
		"quotas: [{user: a, limits: {producer_rate: 1}}]":              "unknown quota",
		"quotas: [{user: a, limits: {producer_byte_rate: very fast}}]": "producer_byte_rate: invalid byte count",
	} {
		_, err := declared.Parse([]byte(text), "", []string{"EMPTY="})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestAddTopicList(t *testing.T) {
	for _, c := range []struct{ list, separator, want string }{
		{`"a:3:1, b,"`, "", "topics: - name: a partitions: 3 replicas: 1 - name: b"},
		{"a::2\nb:1:1:compact,delete", `$'\n'`, "- name: a replicas: 2 - name: b partitions: 1 replicas: 1 configs: cleanup.policy: compact,delete"},
		{"a:1:1:delete --config=retention.ms=5 --config segment.ms=6", "", `cleanup.policy: delete retention.ms: "5" segment.ms: "6"`},
		{"a:x:1", "", `"a:x:1": want NAME:PARTITIONS:REPLICAS`},
		{"a:1:65537", "", "want NAME"},
		{"a:1:1 b:1:1", "", "want NAME"},
		{"a,a:2", "", "declared twice"},
	} {
		var r declared.Resources
		err := r.AddTopicList(c.list, c.separator)
		got := strings.Join(strings.Fields(string((&declared.File{Topics: r.Topics}).Encode())), " ")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q: got %q, want %q", c.list, got, c.want)
		}
	}
}

// connect returns a client of three new brokers.
func connect(tb testing.TB, opts ...kgo.Opt) client.Client {
	cluster := jockotest.StartCluster(tb, 3, jockotest.Authorizer("User:ANONYMOUS"))
	opts = append(opts, kgo.Dialer(cluster.Dial))
	adm, err := client.Open(tb.Context(), client.Options{Seeds: cluster.Addrs(), Timeout: time.Minute, Name: "jocko-test", Version: "1"}, opts...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(adm.Close)
	return adm
}

// applyMany does what jocko apply does for count topics and count ACLs, and returns the number of changes.
func applyMany(tb testing.TB, adm client.Client, count int) int {
	var f declared.File
	for i := range count {
		name := fmt.Sprint("topic-", i)
		f.Topics = append(f.Topics, declared.Topic{Name: name, Configs: map[string]string{"retention.ms": "1d"}})
		f.ACLs = append(f.ACLs, declared.ACL{Principal: "alice", Operations: []string{"read"}, Topic: name})
	}
	resources, err := declared.Parse(f.Encode(), "", nil)
	if err != nil {
		tb.Fatal(err)
	}
	plan, err := declared.NewPlan(tb.Context(), adm, nil, resources, declared.CompareByLogin(adm), declared.NewCopies())
	if err != nil {
		tb.Fatal(err)
	}
	if _, err := plan.Validate(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	changes, err := plan.Apply(tb.Context())
	if err != nil {
		tb.Fatal(err)
	}
	return len(changes)
}

func TestApplyInSeveralRequests(t *testing.T) {
	tier.Integration(t)
	adm := connect(t)
	if changes := applyMany(t, adm, 450); changes != 900 {
		t.Errorf("the first apply made %d changes, want 900", changes)
	}
	if changes := applyMany(t, adm, 450); changes != 0 {
		t.Errorf("the second apply made %d changes", changes)
	}
}

// requestCounter omits the requests with which kgo opens connections and refreshes its metadata on its own schedule.
type requestCounter struct{ atomic.Int64 }

func (c *requestCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key != kmsg.ApiVersions.Int16() && key != kmsg.Metadata.Int16() {
		c.Add(1)
	}
}

// The clock is simulated, because the client repeats a slow request on another broker.
func TestDriftCheckOfManyTopicsNeedsNoMoreRequests(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, compareRequestCounts)
}

func compareRequestCounts(t *testing.T) {
	requests := new(requestCounter)
	adm := connect(t, kgo.WithHooks(requests))
	countRequests := func(topics int) int64 {
		applyMany(t, adm, topics)
		exported, err := declared.Export(t.Context(), adm, schemaregistry.ForCluster(adm), nil)
		if err != nil {
			t.Fatal(err)
		}
		resources, err := declared.Parse(exported.Encode(), "", nil)
		if err != nil {
			t.Fatal(err)
		}
		requests.Store(0)
		plan, err := declared.NewPlan(t.Context(), adm, nil, resources, declared.CompareByLogin(adm), declared.NewCopies())
		if err != nil {
			t.Fatal(err)
		}
		u := declared.FindUndeclared(t.Context(), adm, resources, declared.NewCopies())
		if len(resources.Topics) != topics || len(plan.Changes())+len(u.List())+len(u.Unread) > 0 {
			t.Errorf("the export of %d topics differs from its cluster: %v, %v, %v", len(resources.Topics), plan.Changes(), u.List(), u.Unread)
		}
		return requests.Load()
	}
	if few, many := countRequests(30), countRequests(3000); few != many {
		t.Errorf("30 topics take %d requests, and 3,000 take %d", few, many)
	}
}

// BenchmarkApply applies 1,000 topics and 1,000 ACLs to three brokers.
func BenchmarkApply(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		adm := connect(b)
		b.StartTimer()
		applyMany(b, adm, 1000)
	}
}

// Clusters store the digests. If they changed, an upgrade would apply every file again.
func TestDigestsAreStable(t *testing.T) {
	resources, err := declared.Parse([]byte(`
topics: [{name: a, partitions: 2, configs: {retention.ms: 1d, cleanup.policy: "compact, delete"}}]
schemas:
  - {subject: a, type: avro, schema: '"long"', compatibility: full}
  - {subject: b, type: avro, schema: '"int"', references: [{name: a, subject: a}]}
users: [{name: a, password: "${env:P}"}]
acls: [{principal: a, operations: [read], topic: a}]
quotas: [{user: a, client_id: <default>, limits: {producer_byte_rate: 1MB}}]
`), "", []string{"P=password"})
	if err != nil {
		t.Fatal(err)
	}
	digests, err := resources.Digests("cluster")
	if sum := crc32.ChecksumIEEE(fmt.Append(nil, digests)); err != nil || sum != 0xb91396cb {
		t.Errorf("got checksum %#x of %v, and %v", sum, digests, err)
	}
}
