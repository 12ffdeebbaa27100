package copier

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// progress is the state of a copy, as the metadata of a group's offsets in the target cluster. The cluster removes it with the target
// topic, or after offsets.retention.minutes. The offsets themselves are -1, so that no tool reports a lag.
//
// Invariant: the target has each selected record below Positions once, some of those in Round at most once, and no later one. The state
// is stored, so its fields keep their meanings.
type progress struct {
	Copy     string `json:"jocko_topic_copy"` // see identifyCopy
	TargetID string `json:"target_id"`
	// Owner identifies the run that has last saved the state, and is "" once that run has ended. Saves counts that run's calls.
	Owner string `json:"owner,omitempty"`
	Saves int64  `json:"saves,omitempty"`

	Placement  placement  `json:"placement"`
	OwnsTarget bool       `json:"owns_target"` // the target had no other records when the copy began
	IsComplete bool       `json:"complete"`    // the last run has reached its end
	Records    int64      `json:"records"`     // below Positions
	Examined   int64      `json:"examined"`    // the records below Positions, whether they were selected or not
	ReadAtMs   int64      `json:"read_at_ms"`  // when the last run began to read
	Bytes      int64      `json:"bytes"`       // of batches, since the copy was last complete
	Positions  []int64    `json:"positions"`   // the next offset of each source partition
	Round      *roundPlan `json:"round,omitempty"`
}

// roundPlan describes the records that a run may have been sending when it ended.
type roundPlan struct {
	Ends          []int64 `json:"ends"` // the Positions after the round
	Partitions    int     `json:"partitions"`
	ProducerID    int64   `json:"producer_id"`
	ProducerEpoch int16   `json:"producer_epoch"`
	Writes        []write `json:"writes"`
}

// write is a round's records for one target partition. Their order is that of their source partitions and offsets.
type write struct {
	Partition int32 `json:"p"`
	MinOffset int64 `json:"o"` // no record has a lower offset in the target
	Sequence  int32 `json:"s"` // of the first record
	Count     int32 `json:"n"`
}

const (
	// chunkBytes is the part of the state that each target partition holds. Kafka's offset.metadata.max.bytes is 4096.
	chunkBytes = 4000
	// The state has at most these sizes: in general, for each source partition, and for each target partition.
	fixedStateBytes, sourceStateBytes, targetStateBytes = 500, 2 * 14, 64

	// saveInterval is how often a run saves its state at least, while it makes progress. A state that stays the same for takeoverDelay
	// is that of a run that was killed.
	saveInterval  = 500 * time.Millisecond
	takeoverDelay = 3 * saveInterval
	// claimDelay is how long a claim of another run may still be on its way. OffsetCommit cannot compare and swap.
	claimDelay = saveInterval / 2
)

var errOtherRun = errors.New("another process is running the same copy")

// progressStore keeps a progress in a group. A store without a group keeps nothing.
type progressStore struct {
	adm          client.Client
	group, topic string
	owner        string // of this run
	saves        int64
	idle         *progress // what loadIdle has found
}

// checkCapacity fails if the target's partitions cannot hold the state.
func (s *progressStore) checkCapacity(sourcePartitions, targetPartitions int) error {
	if s.group == "" || fixedStateBytes+sourcePartitions*sourceStateBytes <= targetPartitions*(chunkBytes-targetStateBytes) {
		return nil
	}
	return fmt.Errorf("%s cannot hold the progress of %d source partitions: use more partitions, or add --no-resume",
		client.Plural(int64(targetPartitions), "target partition"), sourcePartitions)
}

func (s *progressStore) explain(err error) error {
	switch {
	case err == nil, errors.Is(err, errOtherRun):
		return err
	case errors.Is(err, kerr.GroupAuthorizationFailed), errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("the copy keeps its progress in a group, and needs READ on the group %s and on the topic %s; --progress-group selects "+
			"another group, and --no-resume needs none: %w", s.group, s.topic, err)
	}
	return fmt.Errorf("cannot keep the progress in the group %s: %w", s.group, err)
}

// checkAccess fails if the user could not save the state.
func (s *progressStore) checkAccess(ctx context.Context) error {
	if s.group == "" {
		return nil
	}
	return s.explain(retry(ctx, func() error { return client.CheckGroup(ctx, s.adm, s.group, kmsg.ACLOperationRead) }))
}

// load returns the stored state, or nil if there is none.
func (s *progressStore) load(ctx context.Context) (*progress, error) {
	if s.group == "" {
		return nil, nil
	}
	var offsets kadm.OffsetResponses
	err := retry(ctx, func() (err error) {
		if offsets, err = s.adm.FetchOffsets(ctx, s.group); errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return cmp.Or(err, offsets.Error())
	})
	if err != nil {
		return nil, s.explain(err)
	}
	var text strings.Builder
	isApplication := false
	for _, o := range offsets.Sorted() {
		isApplication = isApplication || o.At >= 0
		if o.Topic == s.topic {
			text.WriteString(o.Metadata)
		}
	}
	state := new(progress)
	switch {
	case isApplication:
		return nil, fmt.Errorf("the group %s has the offsets of a consumer: select an unused one with --progress-group", s.group)
	case text.Len() == 0:
		return nil, nil
	case json.NewDecoder(strings.NewReader(text.String())).Decode(state) != nil || state.Copy == "": // Outdated chunks may follow the state.
		return nil, fmt.Errorf("the group %s does not hold the progress of a copy: select an unused one with --progress-group", s.group)
	}
	return state, nil
}

// loadIdle is like load, but fails with errOtherRun if the state is still changing.
func (s *progressStore) loadIdle(ctx context.Context) (*progress, error) {
	first, err := s.load(ctx)
	s.idle = first
	if err != nil || first == nil || first.Owner == "" {
		return first, err
	}
	timing.Sleep(ctx, takeoverDelay)
	second, err := s.load(ctx)
	if err == nil && second != nil && second.Owner != "" && (second.Owner != first.Owner || second.Saves != first.Saves) {
		return nil, errOtherRun
	}
	s.idle = second
	return second, err
}

// claim saves a state under this run's name. It fails with errOtherRun if another run has saved one since loadIdle. If two runs claim
// the copy together, both wait for the later claim, and the earlier run fails.
func (s *progressStore) claim(ctx context.Context, state progress) error {
	if s.group == "" {
		return nil
	}
	current, err := s.load(ctx)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(current, s.idle) {
		return errOtherRun
	}
	if err := s.save(ctx, state, false); err != nil {
		return err
	}
	timing.Sleep(ctx, claimDelay)
	if current, err = s.load(ctx); err == nil && current != nil && current.Owner != s.owner {
		return errOtherRun
	}
	return err
}

// save stores a state. isFinal means that this run ends. After its first call, save fails with errOtherRun if another run has taken over.
func (s *progressStore) save(ctx context.Context, state progress, isFinal bool) error {
	if s.group == "" {
		return nil
	}
	if s.saves > 0 {
		current, err := s.load(ctx)
		if err != nil {
			return err
		}
		if current != nil && current.Owner != s.owner {
			return errOtherRun
		}
	}
	s.saves++
	state.Owner, state.Saves = s.owner, s.saves
	if isFinal {
		state.Owner, state.Saves = "", 0
	}
	text, _ := json.Marshal(state) // Its types cannot fail.
	var offsets kadm.Offsets
	for partition, chunk := range slices.Collect(slices.Chunk(text, chunkBytes)) {
		offsets.Add(kadm.Offset{Topic: s.topic, Partition: int32(partition), At: -1, LeaderEpoch: -1, Metadata: string(chunk)})
	}
	return s.explain(retry(ctx, func() error {
		responses, err := s.adm.CommitOffsets(ctx, s.group, offsets)
		return cmp.Or(err, responses.Error())
	}))
}
