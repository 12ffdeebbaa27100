package node

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// Topics are deleted, and one is recreated, while a broker is down. After restarting, it learns this from the
// metadata log and deletes the old directories.
func TestDeletedWhileDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := runCluster(t, 3, nil)
		for _, topic := range []string{"gone", "again"} {
			if _, err := kadm.NewClient(s.client()).CreateTopic(testContext(t), 1, 3, nil, topic); err != nil {
				t.Fatal(err)
			}
			produce(t, s.client(), topic, 0, 3)
			s.awaitPartition(0, topic, 0, "in sync", func(p *metadata.Partition) bool { return len(p.ISR) == 3 })
		}
		s.kill(0, vfs.Written, 0)
		s.retryAdmin(func(admin *kadm.Client) error {
			deleted, err := admin.DeleteTopics(testContext(t), "gone", "again")
			for _, topic := range deleted {
				if !errors.Is(topic.Err, kerr.UnknownTopicOrPartition) { // deleted by an earlier attempt
					err = errors.Join(err, topic.Err)
				}
			}
			return err
		})
		s.retryAdmin(func(admin *kadm.Client) error {
			_, err := admin.CreateTopic(testContext(t), 1, 3, nil, "again")
			if errors.Is(err, kerr.TopicAlreadyExists) { // created by an earlier attempt
				return nil
			}
			return err
		})
		s.start(0)
		s.ready(0)
		entries, err := s.disks[0].ReadDir("/data")
		if err != nil {
			t.Fatal(err)
		}
		var dirs []string
		for _, e := range entries {
			if topic, suffix, _ := strings.Cut(e.Name, "-0"); topic == "gone" || topic == "again" {
				dirs = append(dirs, topic+suffix[max(strings.LastIndex(suffix, "-"), 0):])
			}
		}
		slices.Sort(dirs)
		if want := []string{"again", "again-delete", "gone-delete"}; !slices.Equal(dirs, want) {
			t.Errorf("directories %v, want %v", dirs, want)
		}
	})
}
