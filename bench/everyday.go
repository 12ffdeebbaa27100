package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// The peers are shell pipelines. kcat's consumer pauses for a second whenever its queue is full, and waits at the end of each partition,
// so it gets a large queue and a short wait.
const (
	kcatConsumer = `kcat -q -b "$BROKER" -C -e -t "$TOPIC" -X fetch.wait.max.ms=10 -X queued.min.messages=10000000 -X queued.max.messages.kbytes=2097151`
	kcatProducer = `kcat -q -b "$BROKER" -P -t "$TOPIC-peer" -K '\t' -X queue.buffering.max.messages=1000000`

	soughtCustomer = 4711
)

// A chore is one task, with Jocko's command and its peer. Each of the two prints the records that it has found, if it finds any.
type chore struct {
	name, jocko, peer string
	writes            string // the suffix of the topic that Jocko's command fills, or "-" if it fills none
}

var chores = []chore{
	{"load", `produce "$TOPIC" "$FILE" --key-field customer.id -q`, `jq -r '"\(.customer.id)\t\(tojson)"' "$FILE" | ` + kcatProducer, ""},
	{
		"find", `consume "$TOPIC" --exit --filter "value.customer.id = $CUSTOMER"`,
		kcatConsumer + ` | jq -c "select(.customer.id == $CUSTOMER)"`, "-",
	},
	{"copy", `topic copy "$TOPIC" "$TOPIC-copy" -q`, kcatConsumer + ` -K '\t' | ` + kcatProducer, "-copy"},
}

// runChores loads JSON Lines, finds one customer and copies the topic, each with the jocko command and with kcat and jq.
func runChores(records int) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		binary, err := brokers.BuildJocko(ctx)
		if err != nil {
			return nil, err
		}
		count, file := e.scaled(records), filepath.Join(e.dir, "orders.jsonl")
		if e.warming {
			count = min(count, 500_000)
		}
		sought, err := writeOrders(file, count)
		if err != nil {
			return nil, err
		}
		defer os.Remove(file)
		if err := errors.Join(e.create(ctx, partitions, nil), findCoordinator(ctx, e.broker.Addr, e.topic)); err != nil {
			return nil, err
		}
		shell := choreShell{ctx, append(os.Environ(), "JOCKO="+binary, "JOCKO_BOOTSTRAP="+e.broker.Addr, "BROKER="+e.broker.Addr,
			"TOPIC="+e.topic, "FILE="+file, "CUSTOMER="+itoa(soughtCustomer), "RSS="+file+".rss")}
		v := values{}
		for _, c := range chores {
			if err := wire.CreateReplicated(ctx, e.broker.Addr, e.topic+"-peer-"+c.name, partitions, 1, nil); err != nil {
				return nil, err
			}
			if err := shell.compare(c, v, count, sought); err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
		}
		_, _, err = shell.run(`"$JOCKO" topic delete "$TOPIC-copy" "$TOPIC"-peer-{load,find,copy} --timeout 1m`)
		return v, err
	}
}

// writeOrders writes objects of about 190 bytes, and returns how many belong to the sought customer.
func writeOrders(path string, count int) (sought int, _ error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return 0, err
	}
	f, err := os.Create(path)
	if err != nil {
		return 0, err
	}
	out, r := bufio.NewWriter(f), rand.New(rand.NewPCG(1, 2))
	for i := range count {
		customer := r.IntN(10_000)
		if customer == soughtCustomer {
			sought++
		}
		fmt.Fprintf(out, `{"id":%d,"status":"paid","items":[{"sku":"SKU-%05d","quantity":%d,"price":%.2f}],"note":"Leave it at the door %x",`+
			`"customer":{"id":%d,"name":"c-%[6]d"},"total":%.2f}`+"\n", i, r.IntN(100_000), r.IntN(9), 99*r.Float64(), r.Uint32(), customer, 500*r.Float64())
	}
	return sought, errors.Join(out.Flush(), f.Sync(), f.Close())
}

type choreShell struct {
	ctx context.Context
	env []string
}

func (s choreShell) run(script string) (output string, took time.Duration, _ error) {
	cmd := exec.CommandContext(s.ctx, "bash", "-o", "pipefail", "-c", script)
	cmd.Env, cmd.Stderr = s.env, os.Stderr
	began := time.Now()
	out, err := cmd.Output()
	if err != nil {
		return "", 0, fmt.Errorf("%s: %w", script, err)
	}
	return string(out), time.Since(began), nil
}

// compare times both commands of a chore, and checks what they have found or written.
func (s choreShell) compare(c chore, v values, count, sought int) error {
	peerTopic := "$TOPIC-peer-" + c.name
	found, took, err := s.run(`/usr/bin/time -f %M -o "$RSS" "$JOCKO" ` + c.jocko)
	if err != nil {
		return err
	}
	foundByPeer, peerTook, err := s.run(strings.ReplaceAll(c.peer, "$TOPIC-peer", peerTopic))
	if err != nil {
		return err
	}
	results, want := []string{itoa(strings.Count(found, "\n")), itoa(strings.Count(foundByPeer, "\n"))}, sought
	if c.writes != "-" {
		want = count
		for i, topic := range []string{"$TOPIC" + c.writes, peerTopic} {
			if results[i], _, err = s.run(`"$JOCKO" consume "` + topic + `" --exit --format '\n' | wc -l`); err != nil {
				return err
			}
		}
	}
	if strings.TrimSpace(results[0]) != itoa(want) || strings.TrimSpace(results[1]) != itoa(want) {
		return fmt.Errorf("VOID: the commands have %q records, want %d", results, want)
	}
	rss, _, err := s.run(`cat "$RSS"`)
	kib, _ := strconv.ParseFloat(strings.TrimSpace(rss), 64)
	v[c.name+" s"], v[c.name+" peer s"], v[c.name+" speedup"] = took.Seconds(), peerTook.Seconds(), peerTook.Seconds()/took.Seconds()
	v[c.name+" peak RSS MiB"] = kib / 1024
	return err
}

func choresRow(name string, records int) *workload {
	var goals []goal
	for _, c := range chores {
		goals = append(goals, lower(c.name+" peak RSS MiB", 0, 0).atMost(200))
	}
	return &workload{
		name: name, title: fmt.Sprintf("load, find and copy %d JSON records with the jocko command, and with kcat and jq", records),
		placement: free, long: true, run: runChores(records), goals: goals,
	}
}
