package archive

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The values of Checkpoint.Version. A version covers the checkpoint and the objects that the checkpoint refers to.
const (
	// unreleasedFormatVersion was written only by development builds. It is recognized so that it is not reported as corruption.
	unreleasedFormatVersion = 1
	// formatVersion is the only format that this package reads and writes.
	formatVersion = 2
)

// A Name identifies a checkpoint, and is all that a listing shows of it.
type Name struct {
	Backup string
	Number int64     // increases; checkpoint 0 is empty, and only marks the bucket
	Time   time.Time // when its round began, in UTC and whole milliseconds
	// ClockMs is the backup's own time, by which checkpoints expire. It advances by at most one interval per checkpoint.
	ClockMs int64
	Nonce   int64 // random and positive
}

const timeLayout = "20060102T150405.000Z"

// Key returns the checkpoint's key in the bucket.
func (n Name) Key() string {
	return fmt.Sprintf("checkpoints/%s/%012d-%s-%d-%016x.json.gz", n.Backup, n.Number, n.Time.Format(timeLayout), n.ClockMs, n.Nonce)
}

var keySeparators = strings.NewReplacer("/", " ", "-", " ")

func parseName(key string) (n Name, ok bool) {
	var at string
	_, err := fmt.Sscanf(keySeparators.Replace(key), "checkpoints %s %d %s %d %x", &n.Backup, &n.Number, &at, &n.ClockMs, &n.Nonce)
	n.Time, _ = time.Parse(timeLayout, at) // the keys then differ
	return n, err == nil && n.Key() == key
}

// ListCheckpoints returns a backup's checkpoints from a number on, oldest first. It returns the errors of the store.
func ListCheckpoints(ctx context.Context, store bucket.Store, backup string, from int64) ([]Name, error) {
	dir := "checkpoints/" + backup + "/"
	return listNames(ctx, store, dir, fmt.Sprintf("%s%012d", dir, from))
}

func listNames(ctx context.Context, store bucket.Store, dir, after string) (names []Name, _ error) {
	for e, err := range store.List(ctx, dir, after) {
		if err != nil {
			return nil, err
		}
		if n, ok := parseName(e.Key); ok {
			names = append(names, n)
		}
	}
	return names, nil
}

// A Checkpoint is a state of a cluster that can be restored. It holds no secret. Times are in Unix ms.
type Checkpoint struct {
	Name Name `json:"-"`

	Version       int    `json:"version"`
	ClusterID     string `json:"cluster_id"`
	MetadataIndex int64  `json:"metadata_index"`
	// Predecessors are the cluster's earlier backups that may have objects of tiered topics, newest first.
	Predecessors []string `json:"predecessors,omitempty"`

	Topics        []*Topic          `json:"topics"`           // in name order
	TopicDefaults map[string]string `json:"topic_defaults"`   // the brokers' defaults of the configs that decide what a topic keeps
	Excluded      []string          `json:"excluded"`         // the topics that have backup.enable=false, or are being restored
	Spared        []TopicID         `json:"spared,omitempty"` // the excluded topics that are tiered, and so need their objects
	Removed       []RemovedTopic    `json:"removed"`          // oldest first
	// OffsetsMs is when all group offsets were last read, or 0. The groups of an unavailable coordinator keep their earlier ones.
	OffsetsMs int64 `json:"offsets_ms"`

	ACLs           []ACL                        `json:"acls"`
	Quotas         []Quota                      `json:"quotas"`
	GroupConfigs   map[string]map[string]string `json:"group_configs"`
	ClusterConfigs map[string]string            `json:"cluster_configs"` // the dynamic defaults of all brokers
	Users          []string                     `json:"users"`           // the names of SCRAM users
}

// A TopicID is a topic's ID that JSON shows as Kafka's tools do.
type TopicID struct{ protocol.UUID }

// MarshalText implements encoding.TextMarshaler, and never fails.
func (id TopicID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler, and fails like protocol.ParseUUID.
func (id *TopicID) UnmarshalText(text []byte) (err error) {
	id.UUID, err = protocol.ParseUUID(string(text))
	return err
}

// A Topic is a topic of a Checkpoint.
type Topic struct {
	Name              string              `json:"name"`
	ID                TopicID             `json:"id"`
	ReplicationFactor int                 `json:"replication_factor"`
	Configs           map[string]string   `json:"configs,omitempty"`
	Partitions        []Partition         `json:"partitions"`
	Groups            map[string][]Offset `json:"groups,omitempty"`
}

// A Partition is a partition of a Topic.
type Partition struct {
	Chain Chain `json:"chain"`
	// TimeMs is the time of the last checkpoint that had all of the partition's records or, with IsPartial, of the first that had
	// the partition.
	TimeMs    int64 `json:"time_ms"`
	IsPartial bool  `json:"partial,omitempty"` // no checkpoint had all
}

// An Offset is a group's committed offset.
type Offset struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  []byte `json:"metadata,omitempty"` // librdkafka allows any bytes
}

// A RemovedTopic was deleted or excluded, and is in earlier checkpoints. Those may have expired since.
type RemovedTopic struct {
	Name       string  `json:"name"`
	ID         TopicID `json:"id"`
	Checkpoint int64   `json:"checkpoint"` // the last that has it
}

// CompleteMs returns the time before which the backup has all of the topic's records, or 0 if there is none.
func (t *Topic) CompleteMs() (ms int64) {
	for _, p := range t.Partitions {
		if p.IsPartial {
			return 0
		}
		ms = min(cmp.Or(ms, p.TimeMs), p.TimeMs)
	}
	return ms
}

// Size returns the number of offsets in the topic, and an estimate of its bytes.
func (t *Topic) Size() (offsets, bytes int64) {
	for _, p := range t.Partitions {
		offsets += p.Chain.End - p.Chain.Start
		bytes += p.Chain.Bytes
	}
	return offsets, bytes
}

// TopicsByID returns a new index of the checkpoint's topics.
func (c *Checkpoint) TopicsByID() map[protocol.UUID]*Topic {
	topics := make(map[protocol.UUID]*Topic, len(c.Topics))
	for _, t := range c.Topics {
		topics[t.ID.UUID] = t
	}
	return topics
}

// Write stores the checkpoint under its name. It fails like bucket.Store.Put.
func (c *Checkpoint) Write(ctx context.Context, store bucket.Store) error {
	c.Version = formatVersion
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if err := cmp.Or(json.NewEncoder(w).Encode(c), w.Close()); err != nil {
		return err
	}
	return store.Put(ctx, c.Name.Key(), int64(b.Len()), func() io.Reader { return bytes.NewReader(b.Bytes()) })
}

// ReadCheckpoint fails with a *CorruptError, with the error of the store, or for the format of a later version.
func ReadCheckpoint(ctx context.Context, store bucket.Store, name Name) (*Checkpoint, error) {
	body, err := store.Get(ctx, name.Key())
	if errors.Is(err, bucket.ErrNotFound) {
		return nil, &CorruptError{Key: name.Key(), Reason: "is missing"}
	}
	if err != nil {
		return nil, err
	}
	defer body.Close()
	compressed, err := io.ReadAll(body)
	if err != nil {
		return nil, err
	}

	c := &Checkpoint{Name: name}
	err = c.decode(compressed)
	switch {
	case c.Version > formatVersion:
		return nil, fmt.Errorf("checkpoint %d has format %d, which needs a later version of Jocko", name.Number, c.Version)
	case c.Version == unreleasedFormatVersion:
		return nil, fmt.Errorf("checkpoint %d has format %d, which only the development build that wrote it can read", name.Number, c.Version)
	case err != nil:
		return nil, &CorruptError{Key: name.Key(), Reason: "is corrupt: " + err.Error()}
	}
	return c, nil
}

func (c *Checkpoint) decode(compressed []byte) error {
	r, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return err
	}
	text, err := io.ReadAll(r) // only the end has the checksum
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, c); err != nil {
		return err
	}
	if slices.Contains(c.Topics, nil) {
		return errors.New("the list of topics contains null")
	}
	for _, id := range c.Predecessors { // an ID becomes a part of keys, which must stay below the bucket's prefix
		if id == ".." || strings.ContainsAny(id, `/\`) {
			return fmt.Errorf("its predecessor %q is not a backup ID", id)
		}
	}
	return nil
}
