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

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// formatVersion is the Checkpoint.Version that this package writes. It also reads earlierFormat. A backup that has begun in that format
// continues its chains, so any checkpoint can refer to objects of both formats.
const formatVersion = 3

// MarkerCheckpoint is the number of the empty checkpoint with which a backup begins. It cannot be restored. The leaders search for
// it to confirm that they use the same bucket as the controller, before the first real checkpoint exists.
const MarkerCheckpoint = 0

// A Checkpoint is a state of a cluster that can be restored. It refers to the objects with the records, and holds everything else
// itself. It holds no secret. Times are in Unix ms.
type Checkpoint struct {
	Name Name `json:"-"`

	// Version is the version of the format. Write sets it.
	Version   int    `json:"version"`
	ClusterID string `json:"cluster_id"`
	// MetadataIndex is the index of the metadata log at which the checkpoint's topics and settings were read.
	MetadataIndex int64 `json:"metadata_index"`
	// CutMs is when the controller began to read the positions, usually a few milliseconds before Name.Time. A partition that is not
	// late has every record that was acknowledged before CutMs.
	CutMs int64 `json:"cut_ms"`
	// Predecessors are the IDs that the cluster's backup had before `jocko backup reset`, newest first. A reset does not copy the
	// objects of tiered partitions, so a reader searches the predecessors for the objects that this backup lacks.
	Predecessors []string `json:"predecessors,omitempty"`
	// FormerPredecessors are the predecessors that no retained checkpoint needs any longer, so an operator may delete them.
	FormerPredecessors []string `json:"former_predecessors,omitempty"`

	// Topics are the topics that this checkpoint can restore, in name order.
	Topics []*Topic `json:"topics"`
	// TopicDefaults are the brokers' defaults of the configs that decide what a topic keeps. They let a topic behave as before in
	// a cluster with other defaults.
	TopicDefaults map[string]string `json:"topic_defaults"`
	// Excluded names the topics that exist but are not in Topics, because they have backup.enable=false or are being restored.
	Excluded []string `json:"excluded"`
	// Spared has the IDs of the omitted topics whose objects the collector must keep: those that are tiered, and the deleted ones that have
	// no final checkpoint yet.
	Spared []TopicID `json:"spared,omitempty"`
	// Removed has the topics that only earlier checkpoints have, oldest first. With this list, a restore finds a deleted topic
	// without reading every checkpoint.
	Removed []RemovedTopic `json:"removed"`
	// OffsetsMs is the CutMs of the last checkpoint that could read the offsets of all groups, or 0 if none could. The groups of an
	// unavailable coordinator keep the offsets that they had in the previous checkpoint.
	OffsetsMs int64 `json:"offsets_ms"`

	ACLs   []ACL   `json:"acls"`
	Quotas []Quota `json:"quotas"`
	// GroupConfigs has the dynamic configs of each group, by group ID.
	GroupConfigs map[string]map[string]string `json:"group_configs"`
	// ClusterConfigs has the dynamic configs that apply to all brokers.
	ClusterConfigs map[string]string `json:"cluster_configs"`
	// Users has the names of the SCRAM users, without their credentials.
	Users []string `json:"users"`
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

// A Topic is a topic of a Checkpoint. Configs has the topic's overrides, Partitions is indexed by partition, and Groups has
// the committed offsets by group ID.
type Topic struct {
	Name              string              `json:"name"`
	ID                TopicID             `json:"id"`
	ReplicationFactor int                 `json:"replication_factor"`
	Configs           map[string]string   `json:"configs,omitempty"`
	Partitions        []Partition         `json:"partitions"`
	Groups            map[string][]Offset `json:"groups,omitempty"`
	// ShareGroups has the start offsets of share groups, by group ID.
	ShareGroups map[string][]Offset `json:"share_groups,omitempty"`
	// Inexact says why the topic's records and group offsets may be from another moment than the rest of the checkpoint. It is empty
	// if the topic is exact.
	Inexact string `json:"inexact,omitempty"`
	// WasReplaced is set in the final checkpoint of a topic that a restore has deleted, in order to take its name.
	WasReplaced bool `json:"replaced,omitempty"`
	// TrimmedOffsets counts the offsets that the topic has here, although clients had already trimmed them.
	TrimmedOffsets int64 `json:"trimmed,omitempty"`
	// RestoredFrom is the ID of the topic that a restore has copied into this one, or the zero value.
	RestoredFrom TopicID `json:"restored_from,omitzero"`
}

// A Partition is a partition of a Topic.
type Partition struct {
	// Chain is a position that the controller has committed. Its start may be that of an earlier committed position; see NewPartition.
	Chain Chain `json:"chain"`
	// Excess is the number of offsets at the end of Chain that were written after the cut. A restore omits them.
	Excess int64 `json:"excess,omitempty"`
	// TimeMs is the time before which Chain has every record. It is the checkpoint's CutMs, unless the upload is late. With
	// IsPartial, no such time exists, and TimeMs is when the partition joined the backup. The age of the backup counts from TimeMs.
	TimeMs int64 `json:"time_ms"`
	// IsPartial means that the partition's first upload has not finished, so Chain may lack records of any age.
	IsPartial bool `json:"partial,omitempty"`
	// LacksIndexes stores Chain.LacksIndexes, whose field a checkpoint omits. Write sets it.
	LacksIndexes bool `json:"unindexed,omitempty"`
}

// NewPartition returns the part of an uploaded position that a cut selects. cut has the partition's start and end at the checkpoint's
// moment, and before is the position that was committed at that moment. lacksStart means that records of the cut were deleted afterwards,
// and cannot be restored.
func NewPartition(before, uploaded Chain, cut Range) (_ Partition, lacksStart bool) {
	// A deletion only raises the chain's start. The objects stay linked unless the start has passed the end that the chain had then, and
	// the collector keeps them, because no retained checkpoint has a higher start than the earlier position.
	if uploaded.Number == before.Number && uploaded.Start <= before.End {
		cut.First = max(cut.First, before.Start)
		uploaded.Start = min(uploaded.Start, cut.First)
	}
	return Partition{Chain: uploaded, Excess: max(uploaded.End-cut.End, 0)}, !cut.IsEmpty() && uploaded.Start > cut.First
}

// Range returns the offsets that a restore brings back. If it is empty, the restored partition starts and ends at Range.End.
func (p Partition) Range() Range {
	end := p.Chain.End - p.Excess
	return Range{First: min(p.Chain.Start, end), End: end}
}

// An Offset is a group's committed offset, or a share group's start offset.
type Offset struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  []byte `json:"metadata,omitempty"` // This is not a string, because librdkafka allows any bytes.
}

// A RemovedTopic was deleted or excluded, and is in earlier checkpoints. Those checkpoints may have expired since.
type RemovedTopic struct {
	Name       string  `json:"name"`
	ID         TopicID `json:"id"`
	Checkpoint int64   `json:"checkpoint"` // This is the number of the last checkpoint that has the topic.
}

// GroupCount returns the number of groups of any kind that have a position in the topic.
func (t *Topic) GroupCount() int { return len(t.Groups) + len(t.ShareGroups) }

// CompleteMs returns the time before which the backup has all of the topic's records, or 0 if the first upload of a
// partition has not finished.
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
		offsets += p.Range().End - p.Range().First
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
	for _, t := range c.Topics {
		for i, p := range t.Partitions {
			if p.Chain.LacksIndexes() {
				t.Partitions[i].LacksIndexes = true
			}
		}
	}
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if err := cmp.Or(json.NewEncoder(w).Encode(c), w.Close()); err != nil {
		return err
	}
	return store.Put(ctx, c.Name.Key(), int64(b.Len()), func() io.Reader { return bytes.NewReader(b.Bytes()) })
}

// ReadCheckpoint downloads and decodes a checkpoint. It returns a *CorruptError if the checkpoint is missing or invalid. It
// also fails if the format of the checkpoint is too new or too old, and with the errors of the store.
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
		return nil, fmt.Errorf("%s has format %d, which needs a later version of Jocko", name.Key(), c.Version)
	case c.Version > earlierFormat && c.Version < formatVersion:
		return nil, fmt.Errorf("%s has format %d, which is too old: only the development build that wrote it can read it", name.Key(), c.Version)
	case err != nil:
		return nil, &CorruptError{Key: name.Key(), Reason: "is corrupt: " + err.Error()}
	}
	c.CutMs = cmp.Or(c.CutMs, name.Time.UnixMilli()) // The field is optional.
	return c, nil
}

func (c *Checkpoint) decode(compressed []byte) error {
	r, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return err
	}
	text, err := io.ReadAll(r) // gzip verifies its checksum only at the end of the stream.
	if err != nil {
		return err
	}
	err = json.Unmarshal(text, c) // It sets the version even if another field has an unexpected type.
	if c.Version == earlierFormat {
		*c = Checkpoint{Name: c.Name}
		err = c.decodeEarlier(text)
	}
	if err != nil {
		return err
	}
	if slices.Contains(c.Topics, nil) {
		return errors.New("the list of topics contains null")
	}
	for _, id := range c.Predecessors { // An ID becomes a part of keys, which must stay below the bucket's prefix.
		if id == ".." || strings.ContainsAny(id, `/\`) {
			return fmt.Errorf("its predecessor %q is not a backup ID", id)
		}
	}
	return nil
}
