package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
	"github.com/travisjeffery/jocko/jockotest"
)

// commandsOfManyObjects name all topics, groups or subjects of a crowdedBroker. They must succeed in this order.
var commandsOfManyObjects = []string{
	"apply $WORK/export.yaml --dry-run",
	"apply $WORK/export.yaml --check",
	"consume /t-.*/ --exit",
	"consume $TOPICS --exit --group reader --dry-run",
	"explain topic $TOPICS",
	"export",
	"group delete $GROUPS --dry-run",
	"group delete-offsets wide $TOPIC_FLAGS --dry-run",
	"group describe $GROUPS",
	"group lag",
	"group reset-offsets --all-groups --all-topics --to-earliest",
	"group reset-offsets wide --all-topics --to-datetime 2000-01-01T00:00:00.000 --execute",
	"group reset-offsets wide $TOPIC_FLAGS --shift-by 1",
	"group seek wide --to end --dry-run",
	resetOfManyTopics,
	"partition list $TOPICS",
	"records trim $TOPICS --before 7d --dry-run",
	"records trim $TOPICS --before 7d",
	"schema list --long",
	"topic alter $TOPICS --config retention.ms=-1 --dry-run",
	"topic delete $TOPICS --dry-run",
	"topic describe $TOPICS",
	"topic list --long",
	"consume $TOPICS --exit --group reader",
	"group delete $GROUPS",
	"topic delete $TOPICS",
}

const resetOfManyTopics = "group reset-offsets wide $TOPIC_FLAGS --to-earliest --execute"

// A crowdedBroker has a number of topics with a record, of groups with an offset, and of subjects.
type crowdedBroker struct {
	*jockotest.Broker
	t         *testing.T
	variables map[string]string
	requests  atomic.Int64
}

func startCrowdedBroker(t *testing.T, objects int) *crowdedBroker {
	b := &crowdedBroker{Broker: jockotest.Start(t, jockotest.SchemaRegistry()), t: t}
	var topics, groups []string
	var records []jockotest.PendingRecord
	var schemas strings.Builder
	for i := range objects {
		topics, groups = append(topics, fmt.Sprint("t-", i)), append(groups, fmt.Sprint("g", i))
		records = append(records, jockotest.NewRecord(topics[i], "record"))
		fmt.Fprintf(&schemas, "- {subject: s%d, type: avro, compatibility: full, schema: '{\"type\":\"array\",\"items\":\"long\"}'}\n", i)
	}
	b.variables = map[string]string{
		"TOPIC": topics[0], "TOPICS": strings.Join(topics, " "), "TOPIC_FLAGS": "--topic " + strings.Join(topics, " --topic "),
		"GROUP": groups[0], "GROUPS": strings.Join(groups, " "), "BROKER": "1", "REPLICAS": "1", "DIR": "/data", "ADMIN": "localhost:1",
		"WORK": t.TempDir(),
	}
	b.mustRun("topic create $TOPICS jobs scratch --partitions 1")
	b.ProduceAll(records...)
	b.commitOffsets(topics, groups)
	b.writeFile("schemas.yaml", "schemas:\n"+schemas.String())
	b.mustRun("apply $WORK/schemas.yaml")
	b.writeFile("export.yaml", b.mustRun("export"))
	return b
}

// commitOffsets gives each group an offset in one topic, and the group "wide" one in each topic.
func (b *crowdedBroker) commitOffsets(topics, groups []string) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial))
	b.must(err)
	defer cl.Close()
	commit := func(group string, topics ...string) {
		var offsets kadm.Offsets
		for _, topic := range topics {
			offsets.AddOffset(topic, 0, 0, -1)
		}
		b.must(kadm.NewClient(cl).CommitAllOffsets(b.t.Context(), group, offsets))
	}
	for i, group := range groups {
		commit(group, topics[i])
	}
	commit("wide", topics...)
	commit("idle", "scratch")
}

func (b *crowdedBroker) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *crowdedBroker) writeFile(name, text string) {
	b.must(os.WriteFile(filepath.Join(b.variables["WORK"], name), []byte(text), 0o600))
}

// countingConn counts requests, each of which franz-go sends with one write.
type countingConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c countingConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// run returns a command's exit code and its output, and sets b.requests.
func (b *crowdedBroker) run(line string) (code int, stdout, stderr string) {
	b.t.Setenv(bootstrapEnv, b.Addr())
	b.requests.Store(0)
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := b.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return countingConn{conn, &b.requests}, nil
	}
	var out, errs strings.Builder
	args := strings.Fields(os.Expand(line, func(name string) string { return b.variables[name] }))
	return runWithDialer(b.t.Context(), dial, args, &out, &errs), out.String(), errs.String()
}

func (b *crowdedBroker) mustRun(line string) string {
	b.t.Helper()
	code, stdout, stderr := b.run(line)
	if code != 0 {
		b.t.Errorf("%s: exit code %d: %.500s", line, code, stderr)
	}
	return stdout
}

// countRequests returns the requests of each command. Those of an aged cluster may fail, because this one lacks their subjects.
func countRequests(t *testing.T, objects int) map[string]int64 {
	counts := make(map[string]int64)
	synctest.Test(t, func(t *testing.T) {
		b := startCrowdedBroker(t, objects)
		for _, c := range agedOnlineCommands {
			b.run(c.Line)
			counts[c.Line] = b.requests.Load()
		}
		for _, line := range commandsOfManyObjects {
			b.mustRun(line)
			counts[line] = b.requests.Load()
		}
	})
	return counts
}

func TestRequestsDoNotGrowWithObjects(t *testing.T) {
	for _, variable := range []string{"HOME", "XDG_CONFIG_HOME", "AppData"} {
		t.Setenv(variable, t.TempDir())
	}
	const retries = 10 // franz-go refreshes its metadata and opens connections at times that vary
	few, many := countRequests(t, 10), countRequests(t, 200)
	for line := range few {
		if many[line] > few[line]+retries {
			t.Errorf("%s: %d requests for 10 objects, and %d for 200", line, few[line], many[line])
		}
	}
	for line, limit := range map[string]int64{resetOfManyTopics: 16, "schema list --long": 10} {
		if many[line] == 0 || many[line] > limit {
			t.Errorf("%s: %d requests, want at most %d", line, many[line], limit)
		}
	}
}

// Each request takes less than the timeout, but each command takes several times as long.
func TestTimeoutBoundsEachRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startCrowdedBroker(t, 3)
		conn, err := b.Dial(t.Context(), "tcp", b.Addr())
		b.must(err)
		virtualnet.Throttle(conn, 1_000_000, 300*time.Millisecond)
		b.must(conn.Close())
		const timeout = 1500 * time.Millisecond
		for _, line := range []string{resetOfManyTopics, "records trim $TOPICS --before 7d", "consume $TOPICS --exit", "explain topic $TOPIC"} {
			began := time.Now()
			b.mustRun(line + " --timeout " + timeout.String())
			if took := time.Since(began); took <= timeout {
				t.Errorf("%s took only %v, so it shows nothing", line, took)
			}
		}
	})
}

// interceptedConn lets a test decide what becomes of the response to each request.
type interceptedConn struct {
	net.Conn
	onRequest func(key kmsg.Key) (fate responseFate)
	fate      atomic.Int32
}

type responseFate = int32

const (
	responseArrives responseFate = iota
	responseHangs
	responseIsLost // the connection breaks instead
)

func (c *interceptedConn) Write(p []byte) (int, error) {
	c.fate.Store(c.onRequest(kmsg.Key(binary.BigEndian.Uint16(p[4:]))))
	return c.Conn.Write(p)
}

func (c *interceptedConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		switch fate := c.fate.Load(); {
		case err != nil || fate == responseArrives:
			return n, err
		case fate == responseIsLost:
			return 0, io.EOF
		}
	}
}

func TestChangesWithoutAResponse(t *testing.T) {
	for _, tt := range []struct {
		line string
		key  kmsg.Key
		fate responseFate // of the first response with that key
		code int
		want string
	}{
		{"group delete g0", kmsg.DeleteGroups, responseIsLost, 0, "g0 deleted"},
		{"group delete g0", kmsg.DeleteGroups, responseHangs, 1, "group g0: the change may have been made"},
		{"records trim t-0:0 --before 1", kmsg.DeleteRecords, responseHangs, 1, "the change may have been made"},
		{"group reset-offsets g0 --all-topics --to-latest --execute", kmsg.OffsetCommit, responseHangs, 1, " unknown\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := startCrowdedBroker(t, 1)
			var wasIntercepted atomic.Bool
			dial := func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := b.Dial(ctx, network, address)
				if err != nil {
					return nil, err
				}
				return &interceptedConn{Conn: conn, onRequest: func(key kmsg.Key) responseFate {
					if key == tt.key && !wasIntercepted.Swap(true) {
						return tt.fate
					}
					return responseArrives
				}}, nil
			}
			var out strings.Builder
			if code := runWithDialer(t.Context(), dial, strings.Fields(tt.line), &out, &out); code != tt.code || !strings.Contains(out.String(), tt.want) {
				t.Errorf("%s: exit code %d, want %d and %q:\n%s", tt.line, code, tt.code, tt.want, &out)
			}
		})
	}
}
