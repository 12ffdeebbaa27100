package registry_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/jockotest"
)

// compactEagerly makes brokers compact _schemas, and drop its tombstones, within seconds.
var compactEagerly = []jockotest.Option{
	jockotest.Config("log.roll.ms", "1000"), jockotest.Config("log.cleaner.min.cleanable.ratio", "0"),
	jockotest.Config("log.cleaner.delete.retention.ms", "5000"), jockotest.Config("log.cleaner.backoff.ms", "500"),
}

// startOnForeignLog starts a registry on the records that another one wrote while it was disabled. Each line has a key
// and, after a space, a value.
func startOnForeignLog(t *testing.T, lines string, opts ...jockotest.Option) *jockotest.Broker {
	t.Helper()
	opts = append(opts, jockotest.Dir(t.TempDir()))
	b := jockotest.Start(t, opts...)
	b.CreateTopic("_schemas", 1, jockotest.TopicConfig("cleanup.policy", "compact"))
	cl := newKafkaClient(t, b)
	for line := range strings.SplitSeq(strings.TrimSpace(lines), "\n") {
		key, value, hasValue := strings.Cut(line, " ")
		r := &kgo.Record{Topic: "_schemas", Key: []byte(key)}
		if hasValue {
			r.Value = []byte(value)
		}
		if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	cl.Close()
	b.Stop()
	return jockotest.Start(t, append(opts, jockotest.SchemaRegistry())...)
}

// readTopic returns the records of _schemas in the form that startOnForeignLog takes.
func readTopic(t *testing.T, b *jockotest.Broker) string {
	var lines strings.Builder
	cl := newKafkaClient(t, b, kgo.ConsumeTopics("_schemas"))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { fmt.Fprintf(&lines, "%s %s\n", r.Key, r.Value) })
	}
	return lines.String()
}

// awaitCompaction lets the cleaner reach everything that has been written so far.
func awaitCompaction(e endpoint) {
	for range 4 {
		time.Sleep(10 * time.Second)
		e.expect("PUT /config/filler", `{"compatibility":"NONE"}`) // the active segment rolls at a write
	}
}

const foreignLog = `
{"keytype":"NOOP","magic":0}
{"keytype":"SCHEMA","subject":"a","version":1,"magic":1} {"subject":"a","version":1,"id":10,"schema":"{\"type\": \"string\"}","deleted":false}
{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"FULL"}
{"keytype":"MODE","subject":"a","magic":0} {"subject":"a","mode":"READONLY"}
{"keytype":"SCHEMA","subject":"b","version":1,"magic":1} {"subject":"b","version":1,"id":11,"schema":"\"int\"","deleted":false}
{"keytype":"DELETE_SUBJECT","subject":"b","magic":0} {"subject":"b","version":1}
{"keytype":"CLEAR_SUBJECT","subject":"b","magic":0} {"subject":"b"}
{"keytype":"SCHEMA","subject":"c","version":1,"magic":1} {"subject":"c","version":1,"id":12,"schema":"\"int\"","deleted":false}
{"keytype":"DELETE_SUBJECT","subject":"c","magic":0} {"subject":"c","version":1}
{"keytype":"SCHEMA","subject":":.other:a","version":1,"magic":1} {"subject":":.other:a","version":1,"id":10,"schema":"\"null\""}
{"keytype":"ASSOC","magic":0} {"kept":true}
garbage {}
{"keytype":"SCHEMA","subject":"ruled","version":1,"magic":1} {"id":13,"schema":"\"int\"","ruleSet":{"domainRules":[{"name":"encrypt"}]}}
{"keytype":"CONFIG","subject":"grouped","magic":0} {"subject":"grouped","compatibilityGroup":"major"}
{"subject":"respelled","version":1,"magic":1,"keytype":"SCHEMA"} {"id":14,"schema":"\"bytes\""}
{"keytype":"SCHEMA","subject":"gone","version":1,"magic":1} {"subject":"gone","version":1,"id":99,"schema":"\"long\"","deleted":true}
{"keytype":"SCHEMA","subject":"gone","version":1,"magic":1}
`

func TestAnotherRegistrysLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startOnForeignLog(t, foreignLog, jockotest.Config("log.cleaner.enable", "false"))
		e := newEndpoint(t, b)
		e.expect("GET /subjects?deleted=true", "", `["a","c","respelled","ruled"]`)
		e.expect("GET /subjects", "", `["a","respelled","ruled"]`)
		e.expect("GET /config", "", "FULL")
		e.expect("GET /mode/a", "", "READONLY")
		e.expect("GET /schemas/ids/10", "", `"schemaType":"AVRO"`, "string")
		e.expect("POST /subjects/a/versions", body(`"string"`), `"id":10`) // although the stored text is not canonical
		e.expectError("POST /subjects/grouped/versions", orderV1, 42205, "compatibilityGroup")
		e.expect("PUT /config", `{"compatibility":"BACKWARD"}`)
		e.expect("POST /subjects/ruled/versions", body(`"long"`), `"id":100`, "encrypt")
		e.expect("DELETE /subjects/respelled", "")
		e.expect("DELETE /subjects/respelled?permanent=true", "")
		e.expect("POST /subjects/<new>/versions", body(`"int"`), `"id":12`)

		log := readTopic(t, b)
		for _, want := range []string{
			`{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"BACKWARD"}`,
			`{"keytype":"DELETE_SUBJECT","subject":"respelled","magic":0} {"subject":"respelled","version":1}`,
			`{"subject":"respelled","version":1,"magic":1,"keytype":"SCHEMA"} ` + "\n",
			`{"keytype":"SCHEMA","subject":"<new>","version":1,"magic":1} {"subject":"<new>","version":1,"id":12,`,
			`"__jocko_highest_id","magic":0} {"id":99}`,
		} {
			if !strings.Contains(log, want) {
				t.Errorf("_schemas lacks %s:\n%s", want, log)
			}
		}
	})
}

// The other registry's default level was in its configuration file, so any level may have applied.
func TestTakeoverKeepsUnknownLevel(t *testing.T) {
	const key = `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1} `
	for _, log := range []string{
		key + `{"id":1,"schema":"\"int\""}`,
		`{"keytype":"NOOP","magic":0}` + "\n" + key + `{"id":1,"guid":"6ba7b810-9dad-11d1-80b4-00c04fd430c8","schema":"\"int\""}`,
	} {
		synctest.Test(t, func(t *testing.T) {
			e := newEndpoint(t, startOnForeignLog(t, log))
			e.expectError("POST /subjects/a/versions", body(`"long"`), 40901, "jocko schema config --compatibility")
			e.expect("POST /compatibility/subjects/a/versions", body(`"long"`), `"is_compatible":false`)
			e.expect("POST /subjects/a/versions", body(`["int"]`), `"version":2`) // Every level accepts these two.
			e.expect("POST /subjects/b/versions", body(`"long"`), `"version":1`)
			e.expect("PUT /config", `{"compatibility":"BACKWARD"}`)
			e.expect("POST /subjects/a/versions", body(`"long"`), `"version":3`)
		})
	}
}

// Karapace's tombstones have an empty value instead of none.
func TestKarapacesLog(t *testing.T) {
	const schemaKey = `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1} `
	const configKey = `{"keytype":"CONFIG","subject":"a","magic":0} `
	e := newEndpoint(t, startOnForeignLog(t, strings.Join([]string{
		schemaKey + body(`"int"`, `"id":1`), configKey + `{"compatibilityLevel":"NONE"}`, schemaKey, configKey, `{"keytype":"NOOP"}`,
	}, "\n")))
	e.expect("GET /subjects?deleted=true", "", "[]")
	e.expectError("GET /config/a", "", 40408)
}

// redpandaLog begins at offset 3. The records of node 1 lost a race. The one with seq 10 lost it to a tombstone.
const redpandaLog = `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1,"seq":3,"node":0} {"id":1,"schema":"\"int\""}
{"keytype":"SCHEMA","subject":"a","version":1,"magic":1,"seq":3,"node":1} {"id":1,"schema":"\"null\""}
{"keytype":"SCHEMA","subject":"b","version":1,"magic":1,"seq":5,"node":0} {"id":2,"schema":"\"long\""}
{"keytype":"DELETE_SUBJECT","subject":"b","magic":0,"seq":6,"node":0} {"subject":"b"}
{"keytype":"DELETE_SUBJECT","subject":"a","magic":0,"seq":5,"node":1} {"subject":"a"}
{"keytype":"MODE","subject":null,"magic":0,"seq":6,"node":1} {"mode":"READONLY"}
{"keytype":"CONFIG","subject":"b","magic":0,"seq":9,"node":0} {"compatibilityLevel":"NONE"}
{"keytype":"CONFIG","subject":"b","magic":0,"seq":9,"node":0}
{"keytype":"CONFIG","subject":"c","magic":0,"seq":10,"node":1} {"compatibilityLevel":"NONE"}
{"keytype":"SCHEMA","subject":"b","version":2,"magic":1,"seq":12,"node":0} {"id":3,"schema":"\"bytes\""}
{"keytype":"CONFIG","subject":null,"magic":0,"seq":13,"node":0} {"compatibilityLevel":"FULL"}`

func startOnRedpandaLog(t *testing.T, firstOffset int) *jockotest.Broker {
	return startOnForeignLog(t, strings.Repeat(`{"keytype":"NOOP"}`+"\n", firstOffset)+redpandaLog, compactEagerly...)
}

func TestRedpandasLog(t *testing.T) {
	for firstOffset := range 4 { // below 3, it is a copy that has closed a gap
		t.Run(fmt.Sprint(firstOffset), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := startOnRedpandaLog(t, firstOffset)
				e := newEndpoint(t, b)
				e.expect("GET /schemas/ids/1/schema", "", "int")
				e.expect("GET /config", "", "FULL")
				e.expect("DELETE /config", "")
				e.expect("DELETE /subjects/a", "", "[1]")
				e.expect("DELETE /subjects/a?permanent=true", "")
				check := func(e endpoint) {
					e.expect("GET /subjects?deleted=true", "", `["b"]`)
					e.expect("GET /subjects/b/versions?deleted=true&deletedAsNegative=true", "", "[-1,2]")
					e.expect("GET /config/b?defaultToGlobal=true", "", "BACKWARD")
					e.expect("GET /mode", "", "READWRITE")
					if firstOffset == 3 {
						e.expectError("GET /config/c", "", 40408)
					}
				}
				check(e)
				awaitCompaction(e)
				b.Restart()
				check(newEndpoint(t, b))
			})
		})
	}
}

func TestRedpandasLogAtHigherOffsets(t *testing.T) {
	e := newEndpoint(t, startOnRedpandaLog(t, 4))
	e.expectError("GET /schemas/ids/3", "", 40403, "copied without its offsets")
	e.expect("POST /subjects/new/versions", orderV1, `"id":4`)
}

// The expected GUIDs are from Confluent's registry 8.2.3.
func TestGUIDs(t *testing.T) {
	const (
		metadata = `"metadata":{"properties":{"a":"b"}}`
		guid     = "8e0562da-2332-4679-d6fe-700f88a350ad"
		former   = "d2126eb4-77e0-b5a6-2ba7-46f310488a27"
		unsorted = `"metadata":{"tags":{"b":["y","x","x"],"a":["z"]},"properties":{"\uFF01":"1","\uD83D\uDE00":"2"},"sensitive":["q","p"]}`
		ruleSet  = `"ruleSet":{"enableAt":"CLIENT","encodingRules":[{"name":"e","kind":"TRANSFORM","mode":"WRITE"}],` +
			`"domainRules":[{"name":"d","kind":"TRANSFORM","mode":"WRITE","disabled":false}],` +
			`"migrationRules":[{"name":"m","doc":"o","kind":"CONDITION","mode":"UPGRADE","type":"CEL","tags":["y","x"],` +
			`"params":{"q":"1","p":"2"},"expr":"true","onSuccess":"NONE","onFailure":"DLQ","disabled":true}]}`
	)
	for name, c := range map[string]struct{ stored, registered, guid, former string }{
		"metadata":       {metadata, metadata, guid, former},
		"former GUID":    {metadata + `,"guid":"` + former + `"`, metadata, guid, former},
		"empty metadata": {`"metadata":{}`, `"metadata":{}`, "cecc02e2-232b-87f1-1b0c-aa0e70dbb74d", "095d71cf-1255-6b9d-5e33-0ad575b3df5d"},
		"order":          {unsorted, unsorted, "db862910-1c32-6529-4d71-900780aa9b46", ""},
		"rule set":       {metadata + "," + ruleSet, "", "0d0eb4bd-a532-b606-2709-306ea403b035", ""},
		"encrypted":      {metadata + `,"md5":"AAECAwQFBgcICQoLDA0ODw=="`, "", "00010203-0405-0607-0809-0a0b0c0d0e0f", former},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const key = `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1} `
				b := startOnForeignLog(t, key+body(`"string"`, `"id":7`, c.stored), compactEagerly...)
				e := newEndpoint(t, b)
				e.expect("GET /schemas/ids/7", "", c.guid)
				e.expect("DELETE /subjects/a/versions/1", "") // replaces the record
				awaitCompaction(e)
				b.Restart()
				e = newEndpoint(t, b)
				e.expect("GET /schemas/guids/"+c.guid, "", c.guid)
				if c.former != "" {
					e.expect("GET /schemas/guids/"+c.former+"/ids", "", `"id":7`)
				}
				if c.registered != "" {
					e.expect("POST /subjects/b/versions", body(`"string"`, c.registered), `"id":7`, c.guid)
				}
			})
		})
	}
	startRegistry(t).expect("POST /subjects/a/versions", body(`"string"`, metadata), guid)
}

func TestIDIsNotReusedAfterCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, append(compactEagerly, jockotest.SchemaRegistry())...)
		e := newEndpoint(t, b)
		e.expect("POST /subjects/orders/versions", orderV1, `"id":1`)
		e.expect("DELETE /subjects/orders", "")
		e.expect("DELETE /subjects/orders?permanent=true", "")
		awaitCompaction(e)
		if log := readTopic(t, b); strings.Contains(log, `"SCHEMA"`) {
			t.Fatalf("the schema was not compacted away:\n%s", log)
		}
		b.Restart()
		newEndpoint(t, b).expect("POST /subjects/orders/versions", orderV2, `"id":2`)
	})
}

func TestTopicIsProtected(t *testing.T) {
	b := jockotest.Start(t, jockotest.SchemaRegistry())
	e := newEndpoint(t, b)
	e.expect("POST /subjects/orders/versions", orderV1)
	cl := newKafkaClient(t, b)
	err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas", Key: []byte("k")}).FirstErr()
	if !errors.Is(err, kerr.InvalidTopicException) {
		t.Errorf("a client's write returned %v", err)
	}
	adm := kadm.NewClient(cl)
	for _, change := range []kadm.AlterConfig{
		{Name: "cleanup.policy", Value: new("compact,delete")},
		{Op: kadm.DeleteConfig, Name: "cleanup.policy"},
		{Op: kadm.AppendConfig, Name: "cleanup.policy", Value: new("delete")},
		{Op: kadm.SubtractConfig, Name: "cleanup.policy", Value: new("compact")},
	} {
		if r, err := adm.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{change}, "_schemas"); err != nil || !errors.Is(r[0].Err, kerr.PolicyViolation) {
			t.Errorf("%+v returned %v, %v", change, r, err)
		}
	}
	larger := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("3000000")}}
	if r, err := adm.AlterTopicConfigsState(t.Context(), larger, "_schemas"); err != nil || !errors.Is(r[0].Err, kerr.PolicyViolation) {
		t.Errorf("replacing all configs returned %v, %v", r, err)
	}
	if _, err := adm.DeleteTopic(t.Context(), "_schemas"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("the deletion returned %v", err)
	}
	if _, err := adm.AlterTopicConfigs(t.Context(), larger, "_schemas"); err != nil {
		t.Fatal(err)
	}
	if _, err := adm.CreatePartitions(t.Context(), 2, "_schemas"); err != nil {
		t.Fatal(err)
	}
	e.expect("POST /subjects/large/versions", body(`{"type":"string","note":"`+strings.Repeat("x", 2<<20)+`"}`), `"id":2`)
}

func TestTopicWithRetentionTakesNoSchemas(t *testing.T) {
	b := jockotest.Start(t, jockotest.SchemaRegistry())
	b.CreateTopic("_schemas", 1)
	newEndpoint(t, b).expectError("POST /subjects/orders/versions", orderV1, 50001, "cleanup.policy=compact")
}

func TestTopicPolicyDoesNotApply(t *testing.T) {
	startRegistry(t, jockotest.Config("topic.policy", "*: cleanup.policy=delete")).expect("POST /subjects/orders/versions", orderV1)
}

// Requests through a healthy broker wait for the next leader, and tools avoid the broker that hangs.
func TestPausedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3, jockotest.SchemaRegistry())
		newEndpoint(t, c.Brokers[0]).expect("POST /subjects/orders/versions", orderV1)
		for i, b := range c.Brokers { // one of them is the leader
			healthy := c.Brokers[(i+1)%3]
			cl := newKafkaClient(t, healthy)
			if _, err := kadm.NewClient(cl).ListBrokers(t.Context()); err != nil {
				t.Fatal(err)
			}
			b.Pause()
			newEndpoint(t, healthy).expect("GET /schemas/ids/1", "")
			for range 10 {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				if _, err := tunnel(t, cl).LookupSchema(ctx, "orders", sr.Schema{Schema: avroRecord(idField)}); err != nil {
					t.Errorf("with broker %d paused: %v", i+1, err)
				}
				cancel()
			}
			b.Resume()
			time.Sleep(time.Minute)
		}
	})
}

// A ledger records the registrations that were acknowledged.
type ledger struct {
	mu       sync.Mutex
	byID     map[int]string
	versions map[string]int // IDs, by path
}

// register registers a schema, and checks the response against the earlier ones. It returns "" after a failure.
func (l *ledger) register(e endpoint, subject, schema string, isKept bool) (path string) {
	status, response, err := e.send("POST /subjects/"+subject+"/versions", body(schema))
	if err != nil || status >= http.StatusInternalServerError {
		return ""
	}
	var got struct{ ID, Version int }
	if err := json.Unmarshal([]byte(response), &got); err != nil || got.ID == 0 {
		e.t.Errorf("registration failed: %s", response)
		return ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if other, ok := l.byID[got.ID]; ok && other != schema {
		e.t.Errorf("ID %d was given to %s and to %s", got.ID, other, schema)
	}
	l.byID[got.ID] = schema
	path = fmt.Sprintf("/subjects/%s/versions/%d", subject, got.Version)
	if other, ok := l.versions[path]; ok && other != got.ID {
		e.t.Errorf("%s was given to IDs %d and %d", path, other, got.ID)
	}
	if isKept {
		l.versions[path] = got.ID
	}
	return path
}

func TestConcurrentRegistrationsSurviveKills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3, append(compactEagerly, jockotest.SchemaRegistry())...)
		l := ledger{byID: make(map[int]string), versions: make(map[string]int)}
		ctx, stop := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		for i := range 6 {
			e := newEndpoint(t, c.Brokers[i%3])
			clients.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					// The clients act at the same instants, on the same subjects, and often with the same schemas.
					time.Sleep(time.Until(time.Now().Truncate(time.Second / 2).Add(time.Second / 2)))
					field := fmt.Sprintf(`{"name":"f%d_%d","type":"int","default":0}`, time.Now().Unix(), rand.IntN(3))
					l.register(e, fmt.Sprint("shared", rand.IntN(8)), avroRecord(field), true)
					temporary := fmt.Sprint("temporary", i, "_", n)
					if path := l.register(e, temporary, `{"type":"fixed","name":"`+temporary+`","size":1}`, false); path != "" {
						_, _, _ = e.send("DELETE "+path, "")
						_, _, _ = e.send("DELETE "+path+"?permanent=true", "")
					}
				}
			})
		}
		adm := kadm.NewClient(newKafkaClient(t, c.Brokers[0], kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(10*time.Millisecond)))
		for range 6 {
			time.Sleep(10 * time.Second)
			topics, err := adm.ListTopics(t.Context(), "_schemas")
			if err != nil {
				t.Fatal(err)
			}
			leader := c.Brokers[topics["_schemas"].Partitions[0].Leader-1]
			leader.Kill()
			time.Sleep(3 * time.Second)
			leader.Start()
		}
		stop()
		clients.Wait()

		if strings.Contains(readTopic(t, c.Brokers[0]), `"temporary0_0"`) {
			t.Error("_schemas was not compacted")
		}
		c.Stop()
		c.Start()
		if len(l.versions) < 300 {
			t.Errorf("only %d versions were acknowledged", len(l.versions))
		}
		e := newEndpoint(t, c.Brokers[0])
		for path, id := range l.versions {
			e.expect("GET "+path, "", fmt.Sprintf(`"id":%d,`, id))
			e.expect(fmt.Sprintf("GET /schemas/ids/%d/schema", id), "", l.byID[id])
		}
		l.register(e, "last", `"boolean"`, false)
	})
}

// Each schema is compatible with the first version, and with none of the others.
func TestConcurrentRegistrationsAreChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEndpoint(t, jockotest.StartCluster(t, 3, jockotest.SchemaRegistry()).Brokers[0])
		for round := range 20 {
			versions := fmt.Sprintf("/subjects/orders%d/versions", round)
			e.expect("POST "+versions, orderV1)
			var clients sync.WaitGroup
			for i := range 16 {
				field := fmt.Sprintf(`{"name":"kind","type":{"type":"enum","name":"Kind","symbols":["K%d"]},"default":"K%[1]d"}`, i)
				clients.Go(func() { _, _, _ = e.send("POST "+versions, body(avroRecord(idField, field))) })
			}
			clients.Wait()
			e.expect("GET "+versions, "", "[1,2]")
		}
	})
}
