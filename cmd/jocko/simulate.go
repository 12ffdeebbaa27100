package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/client"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
)

type simulate struct {
	explain
	topic         string
	partitions    int
	replicas      int
	rate          string
	configs       []string
	addBrokers    int
	removeBrokers []int32
	changed       func(flag string) bool
}

func newSimulate() *cobra.Command {
	var c simulate
	cmd := &cobra.Command{
		Use:   "simulate",
		Short: "Forecast retention after a change of topics, rates or brokers",
		Long: `Forecast retention, disk usage and imminent deletions after a hypothetical change: a new topic,
more partitions, a different produce rate, different configs, or a different number of brokers.
Nothing is changed.

Added brokers are assumed to have the same disks as the smallest broker. After brokers are added or
removed, replicas are assumed to be evenly balanced.`,
		Example: `  jocko simulate --topic clicks --partitions 12 --rate 5MB
  jocko simulate --topic orders --partitions 24
  jocko simulate --topic orders --config retention.topic.bytes=500GB
  jocko simulate --add-brokers 2`,
		Args: maxArgs(0),
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringVar(&c.topic, "topic", "", "`topic` to change or add")
	f.IntVarP(&c.partitions, "partitions", "p", 0, "number of partitions of the topic")
	f.IntVarP(&c.replicas, "replicas", "r", 0, "replication factor, for a new topic")
	f.StringVar(&c.rate, "rate", "", "produce rate of the topic in `bytes` per second, such as 500kB or 5MB")
	f.StringArrayVarP(&c.configs, "config", "c", nil, "topic config as `key=value` (see jocko help units); may be repeated")
	f.IntVar(&c.addBrokers, "add-brokers", 0, "`number` of brokers to add")
	f.Int32SliceVar(&c.removeBrokers, "remove-brokers", nil, "`ids` of the brokers to remove")
	addFlagAliases(cmd, "replicas", "replication-factor")
	cmd.MarkFlagsOneRequired("topic", "add-brokers", "remove-brokers")
	completeTopicFlag(cmd, &c.conn, "topic")
	c.changed = f.Changed
	c.addFlags(cmd)
	return cmd
}

func (c *simulate) run(cmd *cobra.Command, _ []string) error {
	rate, err := parseBytes(c.rate)
	if err != nil {
		return usagef("--rate: %w", err)
	}
	set, err := parseSettings(c.configs)
	if err != nil {
		return usagef("--config: %w", err)
	}
	for _, flag := range []string{"partitions", "replicas", "rate", "config"} {
		if c.changed(flag) && c.topic == "" {
			return usagef("--%s requires --topic", flag)
		}
	}
	if err := c.checkNumbers(); err != nil {
		return err
	}
	now, err := c.survey(cmd.Context())
	if err != nil {
		return err
	}
	then := now.Copy()
	if c.topic != "" {
		if err := c.changeTopic(then, float64(rate), set); err != nil {
			return err
		}
	}
	if err := c.changeBrokers(then); err != nil {
		return err
	}
	return c.compare(cmd.OutOrStdout(), now, then)
}

// checkNumbers rejects counts that are out of range.
func (c *simulate) checkNumbers() error {
	for _, n := range []struct {
		flag         string
		value, limit int
	}{{"partitions", c.partitions, 10_000}, {"replicas", c.replicas, 100}, {"add-brokers", c.addBrokers, 100}} {
		if c.changed(n.flag) && (n.value < 1 || n.value > n.limit) {
			return usagef("--%s %d: want a number from 1 to %d", n.flag, n.value, n.limit)
		}
	}
	return nil
}

func (c *simulate) changeTopic(then *client.ClusterModel, rate float64, set map[string]string) error {
	at := then.Find(c.topic)
	if at < 0 {
		if rate == 0 {
			return usagef("topic %s does not exist: set its produce rate with --rate", c.topic)
		}
		if err := metadata.CheckTopicName(c.topic); err != nil {
			return usagef("--topic: %v", err)
		}
		at = len(then.Topics)
		then.AddTopic(c.topic, c.partitions, c.replicas)
	} else if have := len(then.Topics[at].Partitions); c.partitions > have {
		then.AddPartitions(at, c.partitions, len(then.Topics[at].Partitions[0].Replicas))
	} else if c.partitions > 0 && c.partitions < have {
		return usagef("--partitions %d: %s has %d, and the partition count cannot decrease", c.partitions, c.topic, have)
	}
	if c.rate != "" {
		then.Topics[at].SetRate(rate)
	}
	return then.Configure(at, set)
}

func (c *simulate) changeBrokers(then *client.ClusterModel) error {
	for _, id := range c.removeBrokers {
		if len(then.ForBroker(id).Disks) == 0 {
			return usagef("--remove-brokers: broker %d does not exist", id)
		}
		if then.RemoveBroker(id); len(then.Disks) == 0 {
			return usagef("--remove-brokers: at least one broker must remain")
		}
	}
	for range c.addBrokers {
		then.AddBroker()
	}
	return nil
}

// comparison is a topic's forecast before and after the change. It is also the JSON output.
type comparison struct {
	Topic string         `json:"topic"`
	Now   *topicForecast `json:"now"` // null for a new topic
	Then  *topicForecast `json:"then"`
	Lost  int64          `json:"deleted_soon"` // bytes across all replicas, after retention.resize.grace.ms
}

func (c *simulate) compare(w io.Writer, now, then *client.ClusterModel) error {
	before, after := describeTopics(now.Cluster), describeTopics(then.Cluster)
	lostBefore, lostAfter := now.EarlyDeletions(), then.EarlyDeletions()
	topics := []comparison{}
	for i := range after {
		t := comparison{Topic: after[i].Topic, Then: &after[i], Lost: lostAfter[i]}
		if i < len(before) {
			t.Now, t.Lost = &before[i], max(lostAfter[i]-lostBefore[i], 0)
		}
		topics = append(topics, t)
	}
	disks := describeDisks(then.Cluster)
	if c.format.json() {
		return writeJSON(w, map[string]any{"topics": topics, "disks": disks})
	}
	var rows [][]string
	for _, t := range topics {
		retentionNow := "-"
		if t.Now != nil {
			retentionNow = t.Now.retentionText()
		}
		if t.Then.source.Kept || t.Then.BytesPerDay == 0 {
			continue
		}
		rows = append(rows, []string{
			t.Topic, retentionNow, t.Then.retentionText(), t.Then.LimitedBy, config.HumanBytes(t.Lost),
		})
	}
	if err := writeTable(w, []string{"TOPIC", "RETENTION", "SIMULATED", "LIMITED BY", "DELETED SOON"}, rows); err != nil {
		return err
	}
	fmt.Fprintln(w)
	return printDisks(w, disks)
}

func printDisks(w io.Writer, disks []diskForecast) error {
	var rows [][]string
	for i := range disks {
		d := &disks[i]
		full := "never"
		if d.FullIn != nil {
			full = config.HumanDuration(d.fill.FullIn)
		}
		rows = append(rows, []string{
			strconv.Itoa(int(d.Broker)), strings.Join(d.Dirs, ","), config.HumanBytes(d.Used), config.HumanBytes(d.Ceiling),
			full, config.HumanBytes(d.Missing),
		})
	}
	return writeTable(w, []string{"BROKER", "DIRS", "USED", "CEILING", "REACHED IN", "SHORTFALL"}, rows)
}
