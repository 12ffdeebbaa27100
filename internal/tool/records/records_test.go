package records

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// connect starts an in-process broker and returns a client for it.
func connect(t *testing.T, config ...string) client.Client {
	t.Helper()
	var opts []jockotest.Option
	for i := 0; i < len(config); i += 2 {
		opts = append(opts, jockotest.Config(config[i], config[i+1]))
	}
	c, err := client.Open(t.Context(), client.Options{
		Seeds:   []string{jockotest.Start(t, opts...).Addr()},
		Timeout: 10 * time.Second, Name: "test", Version: "1",
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// fillTopic creates a topic and writes records to one of its partitions.
func fillTopic(t *testing.T, c client.Client, topic string, partitions, partition int32, records int) {
	t.Helper()
	_, err := c.CreateTopic(t.Context(), partitions, 1, nil, topic)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		t.Fatal(err)
	}
	plan := &Plan{
		Parser: LineParser{Partition: partition}, Delimiter: []byte("\n"), Acks: -1, InFlight: 5,
		Linger: time.Millisecond, Deadline: time.Second, Timeout: time.Second,
	}
	target, err := FindTarget(t.Context(), c.Wire, topic,
		TargetOptions{Partition: partition, Idempotent: true})
	if err != nil {
		t.Fatal(err)
	}
	p := &Pipeline{Plan: plan, Client: c.Wire, Target: target, Names: []string{"test"}}
	if err := p.Run(t.Context(), inputs(strings.Repeat("x\n", records))); err != nil {
		t.Fatal(err)
	}
	if p.Sent.Load() != int64(records) {
		t.Fatalf("sent %d records, want all of them", p.Sent.Load())
	}
}

// inputs returns a reader for each text.
func inputs(texts ...string) []io.Reader {
	var list []io.Reader
	for _, text := range texts {
		list = append(list, strings.NewReader(text))
	}
	return list
}
