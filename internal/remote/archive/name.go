package archive

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// A Name identifies a checkpoint. The key encodes all fields, so a listing yields Names without downloading any checkpoint.
type Name struct {
	// Backup is the ID of the backup.
	Backup string
	// Number increases with every checkpoint of the backup. A failed write can leave a gap. A final checkpoint has no number of its own,
	// but that of the newest ordinary checkpoint before it, with which it also expires.
	Number int64
	// Time is when the controller had read all positions, in UTC and whole milliseconds. The checkpoint has nothing that happened later.
	Time time.Time
	// ClockMs is how long the backup has been running. Checkpoints expire by this clock, which advances by at most one interval for
	// each checkpoint, so that neither an outage nor a wrong wall clock can expire the existing checkpoints.
	ClockMs int64
	// Nonce is random and positive. It distinguishes the checkpoints that a cluster and its clone write with the same number.
	Nonce int64
	// IsInexact is set in an ordinary checkpoint that has a topic with Topic.Inexact.
	IsInexact bool
	// IsUntrimmed is set in an ordinary checkpoint that has records which clients had already trimmed. The next checkpoint is from the same
	// moment, and lacks those records.
	IsUntrimmed bool
	// Final is the zero value in an ordinary checkpoint. A final checkpoint has only one topic, as it was just before its deletion.
	Final FinalTopic
}

// A FinalTopic identifies the topic of a final checkpoint. It has a hash of the topic's name, because a name can be too long for a key.
type FinalTopic struct {
	ID       protocol.UUID
	NameHash uint64
}

// NewFinalTopic returns the FinalTopic of a topic.
func NewFinalTopic(id protocol.UUID, name string) FinalTopic {
	return FinalTopic{ID: id, NameHash: xxh3.HashString(name)}
}

// IsFinal reports whether the name is that of a final checkpoint.
func (n Name) IsFinal() bool { return n.Final != FinalTopic{} }

// FormatTime returns the checkpoint's time with its milliseconds, so that an operator can pass the text to --at.
func (n Name) FormatTime() string { return n.Time.Format("2006-01-02T15:04:05.000Z07:00") }

const timeLayout = "20060102T150405.000Z"

// Key returns the checkpoint's key in the bucket.
func (n Name) Key() string {
	var kind string
	switch {
	case n.IsFinal():
		kind = fmt.Sprintf("-final-%x-%016x", n.Final.ID[:], n.Final.NameHash)
	case n.IsInexact:
		kind = "-inexact"
	}
	if n.IsUntrimmed {
		kind = "-untrimmed" + kind
	}
	return fmt.Sprintf("checkpoints/%s/%012d-%s-%d-%016x%s.json.gz", n.Backup, n.Number, n.Time.Format(timeLayout), n.ClockMs, n.Nonce, kind)
}

var keySeparators = strings.NewReplacer("/", " ", "-", " ")

// ParseName is the inverse of Name.Key. It reports false for any other key.
func ParseName(key string) (n Name, ok bool) {
	// An invalid field keeps its zero value, and so fails the comparison of the keys below.
	var at string
	_, _ = fmt.Sscanf(keySeparators.Replace(key), "checkpoints %s %d %s %d %x", &n.Backup, &n.Number, &at, &n.ClockMs, &n.Nonce)
	n.Time, _ = time.Parse(timeLayout, at)
	n.IsInexact = strings.Contains(key, "-inexact.")
	n.IsUntrimmed = strings.Contains(key, "-untrimmed")
	if _, final, isFinal := strings.Cut(key, "-final-"); isFinal {
		id, hash, _ := strings.Cut(final, "-")
		decoded, _ := hex.DecodeString(id)
		copy(n.Final.ID[:], decoded)
		_, _ = fmt.Sscanf(hash, "%x", &n.Final.NameHash)
	}
	return n, n.Key() == key
}

// CheckpointsDir returns the directory of a backup's checkpoints.
func CheckpointsDir(backup string) string { return "checkpoints/" + backup + "/" }

// ListCheckpoints returns a backup's ordinary checkpoints from a number on, oldest first. It returns the errors of the store.
func ListCheckpoints(ctx context.Context, store bucket.Store, backup string, from int64) ([]Name, error) {
	names, err := ListWithFinals(ctx, store, backup, from)
	return slices.DeleteFunc(names, Name.IsFinal), err
}

// ListWithFinals is like ListCheckpoints, but includes the final checkpoints.
func ListWithFinals(ctx context.Context, store bucket.Store, backup string, from int64) ([]Name, error) {
	dir := CheckpointsDir(backup)
	return listNames(ctx, store, dir, fmt.Sprintf("%s%012d", dir, from))
}

func listNames(ctx context.Context, store bucket.Store, dir, after string) (names []Name, _ error) {
	for e, err := range store.List(ctx, dir, after) {
		if err != nil {
			return nil, err
		}
		if n, ok := ParseName(e.Key); ok {
			names = append(names, n)
		}
	}
	return names, nil
}

// FormatSeconds formats a time in Unix ms for a message. Unlike Name.FormatTime, it omits the milliseconds.
func FormatSeconds(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
