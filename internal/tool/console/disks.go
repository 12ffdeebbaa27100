package console

import (
	"cmp"
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/explain"
)

// maxDiskTopics is the number of topics that a disk's usage chart names.
const maxDiskTopics = 7

// diskView is a disk's forecast with its usage by topic.
type diskView struct {
	explain.Disk
	Reserve int64        `json:"reserve"` // bytes that producers cannot use
	Topics  []topicUsage `json:"topics"`  // the largest, in descending order
	Text    string       `json:"text"`
}

type topicUsage struct {
	Topic string `json:"topic"`
	Bytes int64  `json:"bytes"`
}

// retentionView is a topic's forecast with its explanation.
type retentionView struct {
	explain.Topic
	Growing bool   `json:"growing"`
	Text    string `json:"text"`
}

type disksView struct {
	Disks  []diskView      `json:"disks"`
	Topics []retentionView `json:"topics"`
}

func describeDisks(ctx context.Context, c *call) (*disksView, error) {
	var incomplete client.Incomplete
	model, err := client.Survey(ctx, c.adm)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	var disks []diskView
	var topics []retentionView
	usage := usageByDisk(model)
	topicForecasts, diskForecasts := explain.Forecast(model.Cluster)
	for i, d := range diskForecasts {
		disks = append(disks, diskView{d, model.Disks[i].Reserve, usage[i], d.Describe()})
	}
	for _, t := range topicForecasts {
		topics = append(topics, retentionView{t, t.IsGrowing(), t.Describe()})
	}
	return &disksView{Disks: disks, Topics: topics}, incomplete.Err()
}

// usageByDisk returns the largest topics on each of the model's disks.
func usageByDisk(model *client.ClusterModel) [][]topicUsage {
	usage := make([][]topicUsage, len(model.Disks))
	sizes := make([]int64, len(model.Disks))
	for _, t := range model.Topics {
		clear(sizes)
		for _, p := range t.Partitions {
			for _, r := range p.Replicas {
				sizes[r.Disk] += r.Size
			}
		}
		for disk, size := range sizes {
			if size > 0 {
				usage[disk] = append(usage[disk], topicUsage{t.Name, size})
			}
		}
	}
	for disk, topics := range usage {
		slices.SortStableFunc(topics, func(a, b topicUsage) int { return cmp.Compare(b.Bytes, a.Bytes) })
		usage[disk] = topics[:min(len(topics), maxDiskTopics)]
	}
	return usage
}

// simulate forecasts retention under a scenario, and changes nothing. It omits the topics that would neither grow nor lose records.
func simulate(ctx context.Context, c *call, scenario explain.Scenario) (*explain.Simulation, error) {
	model, err := scenario.Survey(ctx, c.adm)
	if err != nil {
		return nil, err
	}
	result, err := explain.Simulate(model, &scenario)
	if err != nil {
		return nil, invalidf("%v", err)
	}
	result.Topics = slices.DeleteFunc(result.Topics, func(t explain.Comparison) bool { return !t.IsNoteworthy() })
	return result, nil
}
