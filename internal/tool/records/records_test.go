package records

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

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

// TestReadRange checks that a Fetcher returns the requested range from several topics.
func TestReadRange(t *testing.T) {
	c, ctx := connect(t), t.Context()
	fillTopic(t, c, "a", 1, 0, 10)
	fillTopic(t, c, "b", 1, 0, 6)
	choice := TopicSelector{Names: []string{"a", "b"}}
	topics, err := choice.Find(ctx, c, nil)
	if err != nil {
		t.Fatal(err)
	}
	f, err := NewFetcher(ctx, c.Wire, topics, Start{At: 2, Absolute: true},
		End{Until: &Start{At: client.AtLatest, Back: 1}}, FetchOptions{
			MaxWait: time.Second, Timeout: time.Second,
		})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- f.Run(ctx) }()
	d := Decoder{Decompressor: kgo.DefaultDecompressor()}
	found := map[string][]int64{}
	for in := range f.Out {
		if err := d.Decode(in, func(r *Record) error {
			found[r.topic] = append(found[r.topic], r.Offset)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if a, b := found["a"], found["b"]; len(a) != 7 || a[0] != 2 || a[6] != 8 || len(b) != 3 ||
		b[0] != 2 || b[2] != 4 {
		t.Errorf("read %v", found)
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
