package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// parallelRequests is the number of listings, and of downloads, that run at once to hide the latency of a bucket.
const parallelRequests = 16

// ListVersions returns the topics of checkpoint c, followed by the last version of each topic that was deleted or excluded, newest
// first. If namesOrIDs is not empty, it returns only the matching topics. The error names each topic that could not be found or read,
// and the remaining topics are returned together with that error.
//
// A topic that was deleted after c is returned twice: as c has it, and as its final checkpoint has it.
func ListVersions(ctx context.Context, b *archive.Backup, c *archive.Checkpoint, namesOrIDs []string) (versions []archive.TopicVersion, err error) {
	isWanted := func(s archive.Source) bool { return len(namesOrIDs) == 0 || slices.ContainsFunc(namesOrIDs, s.Matches) }
	for _, t := range c.Topics {
		if len(namesOrIDs) == 0 || slices.Contains(namesOrIDs, t.Name) || slices.Contains(namesOrIDs, t.ID.String()) {
			versions = append(versions, archive.TopicVersion{Topic: t, Checkpoint: c})
		}
	}
	sources := b.ListSources(c)
	for _, topic := range namesOrIDs {
		if !slices.ContainsFunc(sources, func(s archive.Source) bool { return s.Matches(topic) }) {
			err = errors.Join(err, fmt.Errorf("backup %s has no topic %s up to checkpoint %d", b.ID, topic, c.Name.Number))
		}
	}

	others, _ := b.ListTopics(ctx, c, func(s archive.Source) bool { return isWanted(s) && s.Checkpoint != c.Name }, archive.NoLimit)
	for t := range others {
		if t.Err != nil {
			err = errors.Join(err, fmt.Errorf("topic %s: %w", t.ID, t.Err))
		} else {
			versions = append(versions, t.TopicVersion)
		}
	}
	return versions, err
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
						report(i, index, verifyObject(ctx, store, o, !partition.LacksIndexes, p))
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

// verifyObject downloads an object, and verifies the checksums of its blocks, its batches and, if it must have one, its index.
func verifyObject(ctx context.Context, store bucket.Store, o archive.Object, hasIndex bool, p *Progress) error {
	if hasIndex {
		if _, err := o.ReadIndex(ctx, store); err != nil {
			return err
		}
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
