package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// parallelRequests is the number of listings, and of downloads, that run at once to hide the latency of a bucket.
const parallelRequests = 16

// ListVersions returns the topics of checkpoint c, followed by the last version of each topic that was deleted or excluded
// before c. If namesOrIDs is not empty, it returns only the matching topics. The error names each topic that could not be
// found or read, and the remaining topics are returned together with that error.
func ListVersions(ctx context.Context, b *archive.Backup, c *archive.Checkpoint, namesOrIDs []string) (versions []archive.TopicVersion, err error) {
	wanted := namesOrIDs
	if len(namesOrIDs) == 0 {
		for _, t := range c.Topics {
			versions = append(versions, archive.TopicVersion{Topic: t, Checkpoint: c})
		}
		for _, removed := range c.Removed {
			wanted = append(wanted, removed.ID.String())
		}
	}
	for _, topic := range wanted {
		found, findErr := b.FindTopic(ctx, c, topic)
		switch {
		case findErr != nil:
			err = errors.Join(err, fmt.Errorf("topic %s: %w", topic, findErr))
		case len(found) == 0 && len(namesOrIDs) > 0:
			err = errors.Join(err, fmt.Errorf("backup %s has no topic %s up to checkpoint %d", b.ID, topic, c.Name.Number))
		}
		versions = append(versions, found...)
	}

	// A topic may have been requested both by its name and by its ID.
	seen := make(map[protocol.UUID]bool)
	return slices.DeleteFunc(versions, func(v archive.TopicVersion) bool {
		isRepeated := seen[v.Topic.ID.UUID]
		seen[v.Topic.ID.UUID] = true
		return isRepeated
	}), err
}

// VerifyVersions downloads all objects of the topics, and checks their blocks and batches. For each topic, it returns a description
// of its missing and corrupt objects. It fails only with an error of the store or of ctx.
func VerifyVersions(ctx context.Context, store bucket.Store, versions []archive.TopicVersion, p *Progress) ([][]string, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var mu sync.Mutex
	problems := make([][]string, len(versions))
	// report adds a missing or corrupt object to the problems of its topic. Any other error ends the verification.
	report := func(version, partition int, err error) {
		if errors.As(err, new(*archive.CorruptError)) {
			mu.Lock()
			defer mu.Unlock()
			problems[version] = append(problems[version], fmt.Sprintf("%s-%d: %v", versions[version].Topic.Name, partition, err))
		} else if err != nil {
			fail(err)
		}
	}

	for _, v := range versions {
		_, size := v.Topic.Size()
		p.Total.Add(size)
	}
	var listings, downloads errgroup.Group // The groups only limit the concurrency. Errors go through report.
	listings.SetLimit(parallelRequests)
	downloads.SetLimit(parallelRequests)
	for i, v := range versions {
		for index, partition := range v.Topic.Partitions {
			listings.Go(func() error {
				objects, err := archive.ListObjects(ctx, store, v.ChainID(index), partition.Chain, v.Checkpoint.Predecessors)
				report(i, index, err)
				for _, o := range objects {
					downloads.Go(func() error {
						report(i, index, verifyObject(ctx, store, o, p))
						return nil
					})
				}
				return nil
			})
		}
	}
	_ = listings.Wait()
	_ = downloads.Wait()
	for _, ofTopic := range problems {
		slices.Sort(ofTopic)
	}
	return problems, context.Cause(ctx)
}

// verifyObject downloads an object, and verifies the checksums of its index, its blocks and its batches.
func verifyObject(ctx context.Context, store bucket.Store, o archive.Object, p *Progress) error {
	if _, err := o.ReadIndex(ctx, store); err != nil {
		return err
	}
	return new(archive.Reader).Read(ctx, store, []archive.Object{o}, func(batches []byte) error {
		p.Done.Add(int64(len(batches)))
		for len(batches) > 0 {
			batch, rest, err := record.Next(batches)
			if err == nil {
				err = batch.CheckCRC()
			}
			if err != nil {
				return &archive.CorruptError{Key: o.Key(), End: o.End, Reason: "has a corrupt batch: " + err.Error()}
			}
			batches = rest
		}
		return nil
	})
}
