package archive

import (
	"slices"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// An ordinary round can take its cut while a topic is being deleted, so that its checkpoint has a later time than the final one.
func TestFinalCheckpointIsSourceWhileTopicIsClosed(t *testing.T) {
	const ordinaryNumber = 8
	for _, test := range []struct {
		name string
		// delay is the time from the final checkpoint to the last ordinary one that has the topic.
		delay time.Duration
		// isRemoved adds a newer ordinary checkpoint without the topic.
		isRemoved bool
		at        int64
		wantFinal bool
	}{
		{name: "before the deletion", delay: -time.Second, wantFinal: true},
		{name: "during the deletion", delay: time.Second, wantFinal: true},
		{name: "during the deletion, and no longer the newest", delay: time.Second, isRemoved: true, wantFinal: true},
		{name: "during the deletion, and chosen by the operator", delay: time.Second, at: ordinaryNumber},
		{name: "after a failed deletion", delay: FinalClosedTime + time.Second},
		{name: "after a failed deletion, and no longer the newest", delay: FinalClosedTime + time.Second, isRemoved: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			topic := &Topic{Name: "orders", ID: TopicID{UUID: protocol.UUID{1}}}
			b := &Backup{cache: make(map[string]*Checkpoint)}
			add := func(list *[]Name, c *Checkpoint) {
				*list = append(*list, c.Name)
				b.cache[c.Name.Key()] = c
			}
			deletedAt := time.UnixMilli(1e12).UTC()
			final := Name{Number: ordinaryNumber - 1, Time: deletedAt, Final: NewFinalTopic(topic.ID.UUID, topic.Name)}
			add(&b.Finals, &Checkpoint{Name: final, Topics: []*Topic{topic}})
			add(&b.Checkpoints, &Checkpoint{Name: Name{Number: ordinaryNumber, Time: deletedAt.Add(test.delay)}, Topics: []*Topic{topic}})
			if test.isRemoved {
				add(&b.Checkpoints, &Checkpoint{
					Name:    Name{Number: ordinaryNumber + 1, Time: deletedAt.Add(time.Hour)},
					Removed: []RemovedTopic{{Name: topic.Name, ID: topic.ID, Checkpoint: ordinaryNumber}},
				})
			}

			selected, err := b.Select(t.Context(), test.at, AnyTime)
			if err != nil {
				t.Fatal(err)
			}
			versions, err := b.FindTopic(t.Context(), selected, topic.Name)
			if err != nil || len(versions) != 1 {
				t.Fatalf("got %d versions and error %v, want one version", len(versions), err)
			}
			if got := versions[0].Checkpoint.Name; got.IsFinal() != test.wantFinal {
				t.Errorf("the source is %s, want final=%v", got.Key(), test.wantFinal)
			}
		})
	}
}

func TestListTopicsReturnsTheNewestThatAreSelected(t *testing.T) {
	b := &Backup{cache: make(map[string]*Checkpoint)}
	for i, name := range []string{"oldest", "older", "newer", "skipped"} {
		topic := &Topic{Name: name, ID: TopicID{UUID: protocol.UUID{byte(i + 1)}}}
		final := Name{Number: 1, Time: time.UnixMilli(1e12 + int64(i)).UTC(), Final: NewFinalTopic(topic.ID.UUID, name)}
		b.Finals = append(b.Finals, final)
		b.cache[final.Key()] = &Checkpoint{Name: final, Topics: []*Topic{topic}}
	}
	for limit, want := range map[int][]string{2: {"newer", "older"}, 3: {"newer", "older", "oldest"}} {
		topics, isTruncated := b.ListTopics(t.Context(), new(Checkpoint), func(s Source) bool { return !s.Matches("skipped") }, limit)
		var got []string
		for listed := range topics {
			got = append(got, listed.Topic.Name)
		}
		if wantTruncated := limit == 2; !slices.Equal(got, want) || isTruncated != wantTruncated {
			t.Errorf("with the limit %d: got %v and truncated=%v, want %v and %v", limit, got, isTruncated, want, wantTruncated)
		}
	}
}
