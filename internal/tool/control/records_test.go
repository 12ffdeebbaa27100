package control_test

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const orderSchema = `{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}`

func TestProduceAndRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 3)
		f.run(`
			/faults {"api": "Produce", "error": "INVALID_RECORD", "count": -1}
			/faults {"api": "Fetch", "drop_response": true, "count": -1}
			/records {"topic": "t"} => !topic "t" does not exist
			/records {"topic": "t", "count": 1, "timeout_ms": 100} => !timed out after 100ms: topic "t" does not exist
			/produce {"topic": "t", "key": "", "value": "thé", "timestamp": 5} => "offset":0,"timestamp":5,"key":"","key_base64":"","value":"thé"
			/produce {"topic": "t", "value": {"a": ["b", 9007199254740993]}} => "key":null,"key_base64":null,"value":"{"a":["b",9007199254740993]}"
			/produce {"topic": "t", "value_base64": "/w==", "headers": [{"key": "a", "value": ""}, {"key": "b"}]}
			/produce {"topic": "t", "key": 7} => "key":"7","key_base64":"Nw==","value":null,"value_base64":null
			/records {"topic": "t"} => "value":null,"value_base64":"/w==","headers":[{"key":"a","value":"","value_base64":""},{"key":"b","value":null
			/records {"topic": "t", "count": 2} => "offset":3
			/records {"topic": "t", "count": 5, "timeout_ms": 100} => !topic t has 4 of 5 records
			/delete-topic {"topic": "t"}
			/delete-topic {"topic": "t"} => !topic "t" does not exist
			/apply topics: [{name: t, partitions: 3, configs: {max.message.bytes: 100}}]
			/records {"topic": "t"} => {"records":[]}
			/produce {"topic": "t", "value": "b", "partition": 2, "timestamp": 2}
			/produce {"topic": "t", "value": "c", "partition": 0, "timestamp": 3}
			/produce {"topic": "t", "value": "d", "partition": 0, "timestamp": 1}
			/records {"topic": "t"} => [{"topic":"t","partition":2
			/records {"topic": "t"} => "value":"d","value_base64":"ZA==","headers":[]}]}
			/produce {"topic": "t", "key": "foobar"} => "partition":0
			/produce {"topic": "t", "key": "a"} => "partition":1
			/produce {"topic": "t", "partition": 3} => !has no partition 3
			/produce {"topic": "t", "value": "a", "value_base64": "YQ=="} => !not both
			/produce {"topic": "t", "value": "` + strings.Repeat("a", 100) + `"} => !producing to t
			/produce {"topic": "t*"} => !t*
			/produce {"topic": "t", "headers": [{"key": "a", "value": 1}]} => !the value of a header: got number, want string
			/apply topics: [{name: compacted, configs: {cleanup.policy: compact}}]
			/produce {"topic": "compacted"} => !a record without a key
			/produce {} => !topic is missing
			/brokers/1/kill
			/brokers/2/kill
			/produce {"topic": "t", "timeout_ms": 5000} => !timed out after 5s: the partition needs an available leader
			/records {"topic": "t", "timeout_ms": 5000} => !broker 1 is stopped, and broker 2 is stopped`)
	})
}

func TestProduceAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		f.run(`
			/apply {"topics": [{"name": "t", "partitions": 2}], "schemas": [{"subject": "t-value", "type": "avro", "schema": ` + orderSchema + `}]}
			/produce-all {"records": []} => {"records":[]}
			/produce-all {"records": [{"topic": "t", "value": {"id": 1}}, {"topic": "t", "value": {"id": "x"}}]} => !record 1: cannot encode the value
			/produce-all {"records": [{"topic": "t", "value": {"id": 1}}, {"topic": "t", "timestamp": -1}]} => !record 1: timestamp -1 is negative
			/produce-all {"records": [{"topic": "t", "value": {"id": 1}}, {"topic": "t", "partition": 2}]} => !record 1: topic
			/records {"topic": "t"} => {"records":[]}
			/produce-all {"records": [{"topic": "t", "partition": 1}, {"topic": "u"}, {"topic": "t", "value": {"id": 2}}]} => {"records":[{"topic":"t","partition":1
			/records {"topic": "t"} => "value":"{"id":2}"
			/records {"topic": "u"} => "offset":0
			/apply topics: [{name: small, configs: {max.message.bytes: 200, cleanup.policy: compact}}]
			/produce-all {"records": [` + strings.Repeat(`{"topic": "small", "key": "a"}, `, 99) + `{"topic": "small", "key": "z"}]} => "offset":99,
			/records {"topic": "small"} => "key":"z","key_base64":"eg==","value":null,"value_base64":null,"headers":[]}]}
			/produce-all {"records": [{"topic": "small", "key": "a"}, {"topic": "small"}, {"topic": "small", "key": "a"}]} => !record 1: producing`)
	})
}

// A call reuses the client and the schemas of the previous one, and must still see each change between them.
func TestProduceFollowsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 3)
		withNote := strings.Replace(orderSchema, `}]}`, `}, {"name": "note", "type": "string", "default": "none"}]}`, 1)
		f.run(`
			/apply {"topics": [{"name": "t", "partitions": 1}], "schemas": [{"subject": "other", "type": "avro", "schema": "\"long\""}]}
			/produce {"topic": "t", "value": {"id": 1}} => "value_base64":"eyJpZCI6MX0=","headers"
			/apply {"schemas": [{"subject": "t-value", "type": "avro", "schema": ` + orderSchema + `}]}
			/produce {"topic": "t", "value": {"id": 1}} => "value_schema_id":2
			/apply {"schemas": [{"subject": "t-value", "type": "avro", "schema": ` + withNote + `}]}
			/produce {"topic": "t", "value": {"id": 1}} => "value_schema_id":3
			/delete-topic {"topic": "t"}
			/apply topics: [{name: t, partitions: 2, replicas: 3}]
			/produce {"topic": "t", "partition": 1} => "partition":1,"offset":0
			/move-leader {"topic": "t", "partition": 1}
			/produce {"topic": "t", "partition": 1} => "partition":1,"offset":1`)
	})
}

func TestProduceKeepsItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		for range 3 { // The new topic and the first producer ID change the metadata, which replaces the client.
			f.run(`/produce {"topic": "u"}`)
			synctest.Wait()
		}
		adm := kadm.NewClient(f.connect("admin"))
		countProducers := func() int {
			described, err := adm.DescribeProducers(t.Context(), kadm.TopicsSet{"u": {0: {}}})
			f.must(err)
			return len(described.SortedProducers())
		}
		before := countProducers()
		f.run(strings.Repeat(`/produce {"topic": "u"}`+"\n", 20))
		if after := countProducers(); before == 0 || after != before {
			t.Errorf("the partition had %d producers, and has %d after 20 more calls", before, after)
		}
	})
}

func TestProduceWithoutAutomaticCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1, "auto.create.topics.enable", "false")
		began := time.Now()
		f.run(`/produce {"topic": "t"} => !topic "t" does not exist, and the broker has not created it`)
		if took := time.Since(began); took > time.Second {
			t.Errorf("the call took %v", took)
		}
	})
}

func TestRecordsWithSchemas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start(t, 1).run(`
			/apply {"schemas": [{"subject": "t-value", "type": "avro", "schema": ` + orderSchema + `}]}
			/apply {"schemas": [{"subject": "t-key", "type": "avro", "schema": "\"string\""}]}
			/produce {"topic": "t", "key": "1", "value": {"id": 1}} => "key":""1"","key_base64":"AAAAAAICMQ==","key_schema_id":2
			/produce {"topic": "t", "value": "{\"id\": 2}"} => "value":"{"id":2}","value_base64":"AAAAAAEE","value_schema_id":1
			/produce {"topic": "t", "value": {"id": "x"}} => !cannot encode the value: the data does not match the latest schema of the subject t-value
			/produce {"topic": "t", "value": "tea"} => !To store the data without a schema, pass it as bytes
			/produce {"topic": "t", "value_base64": "AAAAAAH/"}
			/records {"topic": "t"} => "value":"{"id":1}"
			/records {"topic": "t"} => "value":null,"value_base64":"AAAAAAH/","headers"
			/apply schemas: [{subject: p-value, type: protobuf, schema: 'syntax = "proto3"; message A { int32 a = 1; } message B { int32 b = 1; }'}]
			/produce {"topic": "p", "value": {"b": 1}} => "value":"{"b":1}"
			/produce {"topic": "p", "value": {"c": 1}} => !message B: unknown field`)
	})
}

func TestRecordsAreCommittedAndComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 3)
		f.run(`/apply topics: [{name: t}]`)
		transactional := f.connect("admin", kgo.TransactionalID("x"))
		f.must(transactional.BeginTransaction())
		f.produce(transactional, 0)
		f.run(`
			/records {"topic": "t"} => {"records":[]}
			/records {"topic": "t", "count": 1, "timeout_ms": 100} => !a transaction is open in partition 0 at offset 0`)
		f.must(transactional.EndTransaction(t.Context(), kgo.TryAbort))
		time.Sleep(time.Second)

		leaderOnly := f.connect("admin", kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		for _, b := range f.cluster.Brokers {
			b.DelayIncoming(100 * time.Millisecond)
		}
		f.produce(leaderOnly, 0)
		f.run(`/records {"topic": "t"} => {"records":[{"topic":"t","partition":0,"offset":2,`)
	})
}

// A client's EndTxn returns before the markers are written.
func TestRecordsIncludeATransactionThatWasJustCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 3)
		f.run(`/apply topics: [{name: t}]`)
		producer := f.connect("admin", kgo.TransactionalID("x"))
		for _, b := range f.cluster.Brokers {
			b.DelayIncoming(100 * time.Millisecond)
		}
		f.must(producer.BeginTransaction())
		f.produce(producer, 0)
		f.must(producer.EndTransaction(t.Context(), kgo.TryCommit))
		f.run(`/records {"topic": "t"} => "offset":0`)
	})
}

func TestRecordsOfEveryCodec(t *testing.T) {
	f := start(t, 1)
	f.run(`/apply topics: [{name: t}]`)
	value := strings.Repeat("tea", 100)
	for _, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		producer := f.connect("admin", kgo.ProducerBatchCompression(codec))
		f.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
	}
	records, err := f.api.Records(t.Context(), "t", 4)
	f.must(err)
	for _, r := range records {
		if string(r.Value.Bytes) != value {
			t.Errorf("offset %d: got %q", r.Offset, r.Value.Bytes)
		}
	}
}

func TestCallsAsLinesRunConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		in, calls := io.Pipe()
		responses, out := io.Pipe()
		defer calls.Close()
		go f.api.ServeLines(t.Context(), in, out)
		lines := bufio.NewScanner(responses)
		exchange := func(call string, want ...string) {
			fmt.Fprintln(calls, call)
			for _, text := range want {
				lines.Scan()
				if !strings.Contains(lines.Text(), text) {
					t.Errorf("%s: got %s, want %s", call, lines.Text(), text)
				}
			}
		}
		exchange(`{"id": 1, "method": "POST", "path": "/records", "body": "{\"topic\": \"t\", \"count\": 1}"}`)
		exchange(`{"id": 2, "method": "GET", "path": "/faults/1"}`, `{"body":{"error":"there is no fault rule 1"},"id":2,"status":400}`)
		exchange(`tea`, "invalid line on standard input")
		exchange(`{"id": 3, "method": "POST", "path": "/produce", "body": "{\"topic\": \"t\"}"}`, `"status":200`, `"status":200`)
	})
}
