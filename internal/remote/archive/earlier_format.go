package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"slices"
	"sort"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// This file converts format 1 of the bucket as it is read, because objects and checkpoints are never rewritten. The keys and the blocks
// are the same as in the current format. docs/internals/format/bucket.md lists the differences.

// earlierFormat is the Checkpoint.Version of that format.
const earlierFormat = 1

// flawEarlierFormat is the Topic.Inexact of every topic in format 1, whose rounds took no cut.
const flawEarlierFormat = "the checkpoint is from a version before 1.0.0, which read each partition and the group offsets separately, " +
	"so they may be from different moments"

// An earlierCheckpoint has the fields of format 1 that a Checkpoint lacks, or stores in another way.
type earlierCheckpoint struct {
	Topics []struct {
		Partitions []struct {
			Chain struct {
				HasIndexes bool `json:"indexed"`
			} `json:"chain"`
		} `json:"partitions"`
	} `json:"topics"`
	// The format took the names of these fields from the metadata records, and has Kafka's codes for the enums.
	ACLs []struct {
		ResourceType                  auth.ResourceType
		PatternType                   acl.PatternType
		ResourceName, Principal, Host string
		Operation                     auth.Operation
		PermissionType                acl.Permission
	} `json:"acls"`
	Quotas []struct {
		Entity []struct {
			EntityType string
			EntityName *string
		}
		Key   string
		Value float64
	} `json:"quotas"`
}

// decodeEarlier sets the fields of c from the JSON of a checkpoint in format 1.
func (c *Checkpoint) decodeEarlier(text []byte) error {
	var earlier earlierCheckpoint
	shared := struct {
		*Checkpoint
		// These fields hide those of the Checkpoint.
		ACLs   json.RawMessage `json:"acls"`
		Quotas json.RawMessage `json:"quotas"`
	}{Checkpoint: c}
	if err := cmp.Or(json.Unmarshal(text, &shared), json.Unmarshal(text, &earlier)); err != nil {
		return err
	}

	for i, t := range c.Topics {
		if t == nil { // The caller rejects the checkpoint.
			continue
		}
		t.Inexact = flawEarlierFormat
		for j := range t.Partitions {
			t.Partitions[j].LacksIndexes = !earlier.Topics[i].Partitions[j].Chain.HasIndexes
		}
	}
	for _, a := range earlier.ACLs {
		c.ACLs = append(c.ACLs, NewACL(acl.ACL{
			Type: a.ResourceType, Name: a.ResourceName, Pattern: a.PatternType,
			Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType,
		}))
	}
	for _, q := range earlier.Quotas {
		quota := Quota{Key: q.Key, Value: q.Value}
		for _, part := range q.Entity {
			quota.Entity = append(quota.Entity, QuotaEntityPart{Type: part.EntityType, Name: part.EntityName})
		}
		c.Quotas = append(c.Quotas, quota)
	}
	return nil
}

// FindExact returns a function that reports whether one of b.Checkpoints is exact. The key of a checkpoint in format 1 does not show that
// the checkpoint is inexact, so FindExact downloads the oldest checkpoint. If that has format 1, it bisects the others, because a backup
// never returns to that format. A checkpoint that cannot be read is judged by its key.
func (b *Backup) FindExact(ctx context.Context) (isExact func(Name) bool) {
	hasCurrentFormat := func(i int) bool {
		c, err := b.download(ctx, b.Checkpoints[i])
		return err != nil || c.Version != earlierFormat
	}
	lastEarlier := int64(MarkerCheckpoint)
	if !hasCurrentFormat(0) {
		lastEarlier = b.Checkpoints[sort.Search(len(b.Checkpoints), hasCurrentFormat)-1].Number
	}
	return func(n Name) bool { return !n.IsInexact && n.Number > lastEarlier }
}

// An earlierTrailer is the trailer of an index in format 1.
type earlierTrailer struct {
	Summary
	// HasLostOutcomes means that the log no longer knew the transactions that the previous object has as open.
	HasLostOutcomes       bool
	Blocks, Aborted, Open uint32
}

// An earlierTransaction is a Transaction without the producer's epoch.
type earlierTransaction struct{ ProducerID, First, Last int64 }

func (t *earlierTrailer) indexSize() int64 {
	return int64(t.Blocks)*int64(binary.Size(Block{})) + (int64(t.Aborted)+int64(t.Open))*int64(binary.Size(earlierTransaction{})) +
		int64(binary.Size(t)) + checksumSize
}

// decodeEarlierIndex is decodeCurrentIndex for format 1.
//
// Such an index repeats what the log knew at the time of the upload, instead of what the object's batches say. It has each aborted
// transaction that overlaps the object, even if the marker is in a later object, and each transaction that was still open. It does not
// mention committed transactions.
func (o Object) decodeEarlierIndex(guessedSize int64, readTail func(size int64) ([]byte, error)) (*Index, error) {
	var t earlierTrailer
	data, err := o.readVerifiedIndex(&t, guessedSize, readTail)
	if err != nil {
		return nil, err
	}
	x := &Index{Blocks: make([]Block, t.Blocks), Summary: t.Summary, unlisted: Committed}
	aborted, open := make([]earlierTransaction, t.Aborted), make([]earlierTransaction, t.Open)
	r := bytes.NewReader(data)
	for _, list := range []any{x.Blocks, aborted, open} {
		if err := binary.Read(r, binary.BigEndian, list); err != nil {
			return nil, err
		}
	}

	if t.HasLostOutcomes {
		x.unlisted = Aborted
	}
	for _, txn := range aborted {
		x.Aborted = append(x.Aborted, Transaction{ProducerID: txn.ProducerID, First: txn.First, Last: txn.Last})
		if txn.First < o.First {
			marker := FirstMarker{ProducerID: txn.ProducerID, Offset: txn.Last, TransactionFirst: txn.First, IsAbort: true}
			x.FirstMarkers = append(x.FirstMarkers, marker)
		}
	}
	for _, txn := range open {
		// A transaction is in both lists if it was aborted while the index was being built.
		isSame := func(other earlierTransaction) bool {
			return other.ProducerID == txn.ProducerID && other.First == txn.First
		}
		if !slices.ContainsFunc(aborted, isSame) {
			x.Open = append(x.Open, Transaction{ProducerID: txn.ProducerID, First: txn.First})
		}
	}
	slices.SortFunc(x.Open, compareFirst)
	return x, nil
}

// listOpenAt returns the transactions whose markers are after the end of the index's object, in the order of their first offsets. In the
// current format, those are just Index.Open.
func (x *Index) listOpenAt(end int64) []Transaction {
	open := slices.Clone(x.Open)
	for _, t := range x.Aborted {
		if t.Last >= end {
			t.Last = 0
			open = append(open, t)
		}
	}
	slices.SortFunc(open, compareFirst)
	return open
}

// LacksIndexes reports whether the chain may have objects without an index, which tiered storage cannot read. Only the first builds with
// format 1 wrote such objects.
func (c Chain) LacksIndexes() bool { return c.StableEnd == protocol.StableEndWithoutIndexes }

// ReadOpen returns c.Open, which the chain's next object needs. The metadata of format 1 has only StableEnd, so if that shows an open
// transaction, ReadOpen takes the list from the index of the last object. It makes no request for any other chain.
//
// ReadOpen returns the errors of the store. If the object is missing or corrupt, the list is empty, so that uploads continue. The markers
// in later objects still decide the transactions.
func (c Chain) ReadOpen(ctx context.Context, store bucket.Store, id ChainID, predecessors []string) (List[Transaction], error) {
	if c.Open != "" || c.StableEnd >= c.End || c.IsEmpty() {
		return c.Open, nil
	}
	c.Start = c.End - 1
	objects, err := ListObjects(ctx, store, id, c, predecessors)
	if err != nil {
		return "", ignoreCorruption(err)
	}
	index, err := objects[len(objects)-1].ReadIndex(ctx, store)
	if err != nil {
		return "", ignoreCorruption(err)
	}
	return NewList(index.listOpenAt(c.End)...), nil
}

func ignoreCorruption(err error) error {
	if IsCorrupt(err) {
		return nil
	}
	return err
}
