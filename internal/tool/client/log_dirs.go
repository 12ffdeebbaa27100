package client

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/retention"
)

// LogDir is a directory in which a broker keeps logs.
type LogDir struct {
	Broker     int32          `json:"broker"`
	Dir        string         `json:"dir"`
	Total      *int64         `json:"total"`  // disk size in bytes; null if not reported
	Usable     *int64         `json:"usable"` // free bytes; null if not reported
	Partitions []DirPartition `json:"partitions"`
	Error      string         `json:"error,omitempty"` // why it is offline
	disk       diskTags
	cordoned   bool
}

// diskTags holds the disk information that Jocko brokers add to DescribeLogDirs as tagged fields.
type diskTags struct {
	number, ceiling   int32
	capacity, reserve int64
	status            *retention.DiskStatus // set for one directory of each disk
}

func newDiskTags(tags *kmsg.Tags) diskTags {
	d := diskTags{number: -1, ceiling: 100, capacity: -1, reserve: -1}
	tags.Each(func(tag uint32, value []byte) {
		switch {
		case tag == 1000 && len(value) == 4:
			d.number = int32(binary.BigEndian.Uint32(value))
		case tag == 1001 && len(value) == 8:
			d.capacity = int64(binary.BigEndian.Uint64(value))
		case tag == 1002 && len(value) == 8:
			d.reserve = int64(binary.BigEndian.Uint64(value))
		case tag == 1003 && len(value) == 4:
			d.ceiling = int32(binary.BigEndian.Uint32(value))
		case tag == 1004:
			if _, n := binary.Uvarint(value); n > 0 { // skips the length of the compact bytes
				_ = json.Unmarshal(value[n:], &d.status) // another implementation may use the tag differently
			}
		}
	})
	return d
}

// DirPartition is a partition's log in a directory.
type DirPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Size      int64  `json:"size"` // bytes of its segments
	// Lag is how far the log end offset is behind the high watermark or, for a future log, behind the current log's
	// end offset.
	Lag    int64 `json:"lag"`
	Future bool  `json:"future"` // the log is being moved to this directory
}

// Size returns the total size in bytes of the listed partitions.
func (d *LogDir) Size() (sum int64) {
	for _, p := range d.Partitions {
		sum += p.Size
	}
	return sum
}

// DescribeLogDirs returns the log directories of brokers and the partitions of topics in them, sorted. Nil brokers
// means all live brokers, and nil topics means all partitions.
func DescribeLogDirs(ctx context.Context, adm Client, brokers []int32,
	topics map[string][]int32,
) ([]LogDir, error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.UnknownTags.Set(1000, []byte{1}) // IncludeDiskStatus
	for topic, partitions := range topics {
		t := kmsg.NewDescribeLogDirsRequestTopic()
		t.Topic, t.Partitions = topic, partitions
		req.Topics = append(req.Topics, t)
	}
	if brokers == nil {
		live, err := adm.ListBrokers(ctx)
		if err != nil {
			return nil, err
		}
		brokers = live.NodeIDs()
	}
	dirs := []LogDir{}
	for _, id := range brokers {
		if err := checkBroker(ctx, adm, id); err != nil {
			return nil, err
		}
		resp, err := req.RequestWith(ctx, adm.Wire.Broker(int(id)))
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return nil, wrapBrokerError(id, err)
		}
		for i := range resp.Dirs {
			dirs = append(dirs, newLogDir(id, &resp.Dirs[i]))
		}
	}
	slices.SortFunc(dirs, func(a, b LogDir) int {
		return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Dir, b.Dir))
	})
	return dirs, nil
}

func newLogDir(broker int32, r *kmsg.DescribeLogDirsResponseDir) LogDir {
	d := LogDir{Broker: broker, Dir: r.Dir, Partitions: []DirPartition{}, disk: newDiskTags(&r.UnknownTags), cordoned: r.IsCordoned}
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		d.Error = err.Error()
	}
	if r.TotalBytes >= 0 && r.UsableBytes >= 0 && d.Error == "" {
		d.Total, d.Usable = &r.TotalBytes, &r.UsableBytes
	}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			d.Partitions = append(d.Partitions,
				DirPartition{t.Topic, p.Partition, p.Size, p.OffsetLag, p.IsFuture})
		}
	}
	slices.SortFunc(d.Partitions, func(a, b DirPartition) int {
		return compareTopicPartitions(a.Topic, a.Partition, b.Topic, b.Partition)
	})
	return d
}
