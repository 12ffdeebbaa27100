package group

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

// TestListFailsBeforeRun checks that List returns an error rather than an incomplete list, which clients would
// trust.
func TestListFailsBeforeRun(t *testing.T) {
	cfg := config.NewBroker(config.Map{})
	c := New(Options{
		Store: coordtest.Store(1, metadata.Empty()), Log: func(int32) (coordinator.Log, error) {
			return &coordtest.Log{}, nil
		},
		Config: func() *config.Broker {
			return cfg
		}, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		Metrics: new(metrics.Groups), Offsets: new(metrics.Offsets),
	})
	if _, err := c.List(context.Background(), nil, nil, nil); !errors.Is(err,
		protocol.ErrCoordinatorLoadInProgress) {
		t.Errorf("before Run: %v", err)
	}
}

// TestTopicsVersionMatchesAcrossBrokers checks that a group's next coordinator, on another broker with a different
// clock, can detect stale regexes.
func TestTopicsVersionMatchesAcrossBrokers(t *testing.T) {
	cfg := config.NewBroker(config.Map{})
	newCoordinator := func(store *metadata.Store, clock time.Time) *Coordinator {
		c := New(Options{
			Store: store, Log: func(int32) (coordinator.Log, error) { return &coordtest.Log{}, nil },
			Config: func() *config.Broker { return cfg }, Now: func() time.Time { return clock },
			Logger: slog.New(slog.DiscardHandler), Metrics: new(metrics.Groups),
			Offsets: new(metrics.Offsets),
		})
		store.Subscribe(c.Apply)
		return c
	}
	early, late := metadata.NewStore(), metadata.NewStore()
	first, second := newCoordinator(early, time.UnixMilli(9_000_000)), newCoordinator(late, time.UnixMilli(1_000))
	version := func(c *Coordinator) int64 { return c.options.topicsVersion.Load() }
	last := int64(-1)
	for i, r := range []metadata.Record{
		&protocol.TopicRecord{Name: "a", TopicId: protocol.UUID{1}},
		&protocol.ProducerIdsRecord{NextProducerId: 1000},
		&protocol.TopicRecord{Name: "b", TopicId: protocol.UUID{2}},
		&protocol.RemoveTopicRecord{TopicId: protocol.UUID{1}},
	} {
		for _, s := range []*metadata.Store{early, late} {
			next, delta, err := s.Image().Apply([]metadata.Record{r})
			if err != nil {
				t.Fatal(err)
			}
			s.Publish(next, delta, uint64(10+i))
		}
		_, created := r.(*protocol.TopicRecord)
		if version(first) != version(second) || created != (version(first) > last) {
			t.Errorf("after %T: unexpected versions %d and %d, previous version %d", r, version(first), version(second), last)
		}
		last = version(first)
	}
	if restarted := newCoordinator(early, time.UnixMilli(0)); version(restarted) < last {
		t.Errorf("got version %d after restart, want at least %d", version(restarted), last)
	}
}
