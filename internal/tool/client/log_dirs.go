package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// LogDir is a directory in which a broker keeps logs.
type LogDir struct {
	Broker     int32          `json:"broker"`
	Dir        string         `json:"dir"`
	Total      *int64         `json:"total"`  // disk size in bytes; null if not reported
	Usable     *int64         `json:"usable"` // free bytes; null if not reported
	Partitions []DirPartition `json:"partitions"`
	Error      string         `json:"error,omitempty"` // why it is offline
	disk       diskInfo
	cordoned   bool
}

// diskInfo holds the disk information that Jocko brokers add to DescribeLogDirs as tagged fields.
type diskInfo struct {
	number, ceiling   int32
	capacity, reserve int64
	status            *retention.DiskStatus // set for one directory of each disk
}

func newDiskInfo(r *protocol.DescribeLogDirsResponseDescribeLogDirsResult) diskInfo {
	d := diskInfo{number: r.Disk, ceiling: r.CeilingPercent, capacity: r.CapacityBytes, reserve: r.ReserveBytes}
	_ = json.Unmarshal(r.DiskStatus, &d.status) // it may be absent, and the other fields are useful without it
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

// Capacity returns the bytes of d's disk, or log.dir.capacity.bytes if that is less. It is nil if they are not reported.
func (d *LogDir) Capacity() *int64 {
	if d.Total == nil || d.disk.capacity <= 0 {
		return d.Total
	}
	return new(min(*d.Total, d.disk.capacity))
}

// Free returns the bytes that remain of d's Capacity, or nil if they are not reported. dirs must hold all directories
// of d's broker with all their partitions, because those on one disk share the capacity.
func (d *LogDir) Free(dirs []LogDir) *int64 {
	if d.Usable == nil || d.disk.capacity <= 0 {
		return d.Usable
	}
	remaining := d.disk.capacity
	for i := range dirs {
		if dirs[i].diskKey() == d.diskKey() {
			remaining -= dirs[i].Size()
		}
	}
	return new(min(*d.Usable, max(remaining, 0)))
}

// DescribeLogDirs returns the log directories of brokers and the partitions of topics in them, sorted. Nil brokers
// means all, and nil topics means all partitions. The error of an offline directory is in its result.
//
// It returns an *Incomplete if brokers are unavailable. It fails if a named broker is unknown, or one rejects the request.
func DescribeLogDirs(ctx context.Context, adm Client, brokers []int32,
	topics map[string][]int32,
) ([]LogDir, error) {
	req := &protocol.DescribeLogDirsRequest{IncludeDiskStatus: true}
	for topic, partitions := range topics {
		req.Topics = append(req.Topics,
			protocol.DescribeLogDirsRequestDescribableLogDirTopic{Topic: topic, Partitions: partitions})
	}
	selected, err := selectBrokers(ctx, adm, brokers)
	if err != nil {
		return nil, err
	}
	dirs, err := QueryBrokers(ctx, adm, "log directories", selected, func(ctx context.Context, b Broker) (dirs []LogDir, err error) {
		var resp protocol.DescribeLogDirsResponse
		if err := sendExtended(ctx, adm.ToBroker(b), req, &resp); err != nil {
			return nil, err
		}
		for i := range resp.Results {
			dirs = append(dirs, newLogDir(b.ID, &resp.Results[i]))
		}
		return dirs, kerr.ErrorForCode(resp.ErrorCode)
	})
	slices.SortFunc(dirs, func(a, b LogDir) int {
		return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Dir, b.Dir))
	})
	return dirs, err
}

// DescribeLogs is like DescribeLogDirs for all brokers, but an offline directory is a part of the *Incomplete, because its
// partitions are not listed.
func DescribeLogs(ctx context.Context, adm Client, topics map[string][]int32) ([]LogDir, error) {
	var incomplete Incomplete
	dirs, err := DescribeLogDirs(ctx, adm, nil, topics)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	for i := range dirs {
		if dirs[i].Error != "" {
			incomplete.add(Missing{What: "logs in " + dirs[i].Dir, Broker: dirs[i].Broker}, errDirOffline)
		}
	}
	return dirs, incomplete.Err()
}

var errDirOffline = errors.New("the directory is offline")

func newLogDir(broker int32, r *protocol.DescribeLogDirsResponseDescribeLogDirsResult) LogDir {
	d := LogDir{Broker: broker, Dir: r.LogDir, Partitions: []DirPartition{}, disk: newDiskInfo(r), cordoned: r.IsCordoned}
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		d.Error = ErrorText(err)
	}
	if r.TotalBytes >= 0 && r.UsableBytes >= 0 && d.Error == "" {
		d.Total, d.Usable = &r.TotalBytes, &r.UsableBytes
	}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			d.Partitions = append(d.Partitions,
				DirPartition{t.Name, p.PartitionIndex, p.PartitionSize, p.OffsetLag, p.IsFutureKey})
		}
	}
	slices.SortFunc(d.Partitions, func(a, b DirPartition) int {
		return compareTopicPartitions(a.Topic, a.Partition, b.Topic, b.Partition)
	})
	return d
}
