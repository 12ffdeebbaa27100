package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// pollGroup is like poll for a check of a group, which need not exist yet.
func (a *API) pollGroup(ctx context.Context, name string, check func(context.Context, client.Client, client.Group) error) error {
	if name == "" {
		return errors.New("group is missing")
	}
	return a.pollBrokers(ctx, func(ctx context.Context, adm client.Client) error {
		groups, failed, err := client.LookupGroups(ctx, adm, []string{name})
		if err := cmp.Or(err, failed[name]); err != nil {
			return err
		}
		return check(ctx, adm, groups[0])
	})
}

type groupWait struct {
	wait
	Group   string  `json:"group"`
	Members *uint16 `json:"members"`
}

func (a *API) awaitGroup(r *http.Request, body groupWait) (any, error) {
	return empty{}, a.pollGroup(r.Context(), body.Group, func(ctx context.Context, adm client.Client, g client.Group) error {
		want := max(len(g.Members), 1)
		if body.Members != nil {
			want = int(*body.Members)
		}
		if len(g.Members) != want || want > 0 && g.State != "Stable" {
			return fmt.Errorf("group %s is %s, with %s", g.Group, g.State, client.Plural(int64(len(g.Members)), "member"))
		}
		if g.Type == client.GroupShare {
			return checkStartOffsets(ctx, adm, g)
		}
		return nil
	})
}

// checkStartOffsets fails until a share group has fetched from its partitions. By default it skips the records before that,
// and no config of its clients changes this.
func checkStartOffsets(ctx context.Context, adm client.Client, g client.Group) error {
	groups := []client.Group{g}
	if err := client.AddGroupOffsets(ctx, adm, groups); err != nil {
		return err
	}
	if slices.ContainsFunc(g.Members, func(m client.GroupMember) bool { return len(m.Assignment) == 0 }) {
		return fmt.Errorf("a member of the share group %s has no partitions", g.Group)
	}
	for _, p := range groups[0].Partitions {
		if p.Member != "" && p.Current == nil {
			return fmt.Errorf("the share group %s has not fetched from %s", g.Group, client.PartitionName(p.Topic, p.Partition))
		}
	}
	return nil
}

type lagWait struct {
	wait
	Group  string   `json:"group"`
	Topics []string `json:"topics"`
}

func (a *API) awaitZeroLag(r *http.Request, body lagWait) (any, error) {
	for _, name := range body.Topics {
		if _, err := a.lookupTopic(name); err != nil {
			return nil, err
		}
	}
	return empty{}, a.pollGroup(r.Context(), body.Group, func(ctx context.Context, adm client.Client, g client.Group) error {
		groups := []client.Group{g}
		if err := client.AddGroupOffsets(ctx, adm, groups); err != nil {
			return err
		}
		topics := body.Topics
		if len(topics) == 0 {
			topics = a.listConsumedTopics(groups[0])
		}
		if len(topics) == 0 {
			return fmt.Errorf("group %s consumes no topic", g.Group)
		}
		for _, topic := range topics {
			if err := a.checkZeroLag(ctx, adm, groups[0], topic); err != nil {
				return err
			}
		}
		return nil
	})
}

// listConsumedTopics returns the existing topics that a group subscribes to, is assigned or has committed.
func (a *API) listConsumedTopics(g client.Group) (topics []string) {
	for _, m := range g.Members {
		topics = append(topics, m.Topics...)
	}
	for _, p := range g.Partitions {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	return slices.DeleteFunc(slices.Compact(topics), func(name string) bool {
		_, err := a.lookupTopic(name)
		return err != nil
	})
}

// checkZeroLag includes the partitions in which the group has no offset, which a sum of lags would skip.
func (a *API) checkZeroLag(ctx context.Context, adm client.Client, g client.Group, topic string) error {
	t, err := a.lookupTopic(topic)
	if err != nil {
		return err
	}
	starts, err := adm.ListStartOffsets(ctx, topic)
	if err := cmp.Or(err, starts.Error()); err != nil {
		return err
	}
	committed := make(map[int32]client.GroupOffset)
	for _, p := range g.Partitions {
		if p.Topic == topic && p.Current != nil {
			committed[p.Partition] = p
		}
	}
	for partition := range int32(len(t.Partitions)) {
		end, err := a.findLogEnd(t, partition)
		if err != nil {
			return fmt.Errorf("%s: %w", client.PartitionName(topic, partition), err)
		}
		offset := starts[topic][partition].Offset
		position := "no offset"
		if p, found := committed[partition]; found {
			offset = max(offset, *p.Current)
			position = fmt.Sprint("offset ", *p.Current)
		}
		if err := checkNoRecords(ctx, adm, t, partition, offset, end); err != nil {
			return fmt.Errorf("group %s has committed %s in %s: %w", g.Group, position, client.PartitionName(topic, partition), err)
		}
	}
	return nil
}

// findLogEnd returns the leader's end offset. With acks=1, an acknowledged record can be above the high watermark.
func (a *API) findLogEnd(t *metadata.Topic, partition int32) (int64, error) {
	nodes, _ := a.opt.Cluster.AvailableNodes() // without a node, there is no leader
	for _, n := range nodes {
		if n.ID() == t.Partitions[partition].Leader {
			return n.LogEnd(t.Name, partition)
		}
	}
	return 0, errors.New("the partition has no available leader")
}

// checkNoRecords fails unless only markers and aborted records are between offset and end. Many clients never commit
// past those.
func checkNoRecords(ctx context.Context, adm client.Client, t *metadata.Topic, partition int32, offset, end int64) error {
	for offset < end {
		fetched, next, err := fetchCommitted(ctx, adm, t, partition, offset)
		switch {
		case err != nil:
			return err
		case len(fetched.Records) > 0:
			return fmt.Errorf("the end offset is %d", end)
		case next > offset:
			offset = next
		case fetched.LastStableOffset < fetched.HighWatermark:
			return fmt.Errorf("a transaction is open at offset %d", fetched.LastStableOffset)
		default:
			return fmt.Errorf("the records from offset %d are not replicated yet", offset)
		}
	}
	return nil
}
