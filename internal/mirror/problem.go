package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A mirror has two kinds of trouble. A problem is kept in memory, and ends with its cause. An incident would leave no evidence,
// so it stays in the metadata until an operator dismisses it.

// failoverTime is how long an error that a broker's failure causes may last before it is a problem.
const failoverTime = 15 * time.Second

// A lastingError does not end by itself, and so is a problem at once.
type lastingError struct{ error }

func lastingf(format string, args ...any) error { return lastingError{fmt.Errorf(format, args...)} }

const recopyAdvice = "to copy the topic again, save the local records that you still need, and then delete the local topic; " +
	"to keep the local topic and allow writes instead, run `jocko mirror promote NAME TOPIC --force`"

var (
	errSourceDeleted   = lastingf("the source no longer has the topic: delete the copy, or keep it with `jocko mirror promote --force`")
	errSourceRecreated = lastingf("the source has deleted the topic and created another with its name: " + recopyAdvice)
	errReadDenied      = lastingf("the mirror's user needs READ on the topic in the source")
)

// explainCode returns the error for a topic's or partition's code in a response of the source.
func explainCode(code int16) error {
	switch code {
	case kerr.TopicAuthorizationFailed.Code:
		return errReadDenied
	case kerr.CorruptMessage.Code:
		return lastingf("the source reports that the next batch is corrupt")
	}
	return fmt.Errorf("the source returns %w", kerr.ErrorForCode(code))
}

// A problem is the last error of something that is retried. The zero value is none.
type problem struct {
	err      error
	since    time.Time
	lasted   time.Duration // until the last failure, because the next attempt can take minutes on a slow link
	isLogged bool
}

// update returns the problem after another attempt.
func (p problem) update(err error) problem {
	switch {
	case err == nil:
		return problem{}
	case p.err == nil:
		return problem{err: err, since: time.Now()}
	}
	p.err = err
	p.lasted = time.Since(p.since)
	return p
}

// describe returns "" unless an operator should know of the problem.
func (p problem) describe() string {
	if p.err == nil {
		return ""
	}
	if _, isLasting := errors.AsType[lastingError](p.err); !isLasting && p.lasted < failoverTime {
		return ""
	}
	return p.err.Error()
}

// An incident is also the error with which a partition stops until it is recorded.
type incident protocol.MirroredTopicRecordIncident

func (i incident) Error() string {
	switch i.Kind {
	case protocol.MirrorDiverged:
		return fmt.Sprintf("the source has diverged: the local log ends at offset %d, and has records that the source "+
			"does not have, so copying has stopped: %s", i.Offset, recopyAdvice)
	case protocol.MirrorSkipped:
		return fmt.Sprintf("the source deleted records within offsets %d-%d before they were copied, and the copy continued after them",
			i.Offset, i.EndOffset-1)
	case protocol.MirrorStale:
		return fmt.Sprintf("the copy was behind for longer than delete.retention.ms, "+
			"and may have missed tombstones or transaction markers from offset %d on: %s",
			i.Offset, verifyAdvice)
	}
	return fmt.Sprintf("the source has compacted offset %d, so the mirror could not check that "+
		"the adopted local log matches the source: %s", i.Offset-1, verifyAdvice)
}

const verifyAdvice = "run `jocko mirror verify`; then accept the copy with `jocko mirror dismiss`, or delete the local topic to copy it again"

func findIncident(r *protocol.MirroredTopicRecord, partition int32, kind int8) int {
	return slices.IndexFunc(r.Incidents, func(i protocol.MirroredTopicRecordIncident) bool { return i.Partition == partition && i.Kind == kind })
}

func hasDiverged(r *protocol.MirroredTopicRecord, partition int32) bool {
	return findIncident(r, partition, protocol.MirrorDiverged) >= 0
}

func (m *Manager) handleIncidents(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	err := m.Controller.UpdateMirrors(ctx, func(img *metadata.Image) (records []metadata.Record, _ error) {
		changed := make(map[metadata.TopicID]*protocol.MirroredTopicRecord)
		for _, i := range request.(*protocol.ReportMirrorIncidentsRequest).Incidents {
			if img.MirroredTopic(i.TopicId) == nil {
				continue
			}
			r := changed[i.TopicId]
			if r == nil {
				r = new(*img.MirroredTopic(i.TopicId))
				r.Incidents = slices.Clone(r.Incidents)
				changed[i.TopicId] = r
				records = append(records, r)
			}
			if at := findIncident(r, i.Partition, i.Kind); at >= 0 {
				r.Incidents[at].EndOffset = max(r.Incidents[at].EndOffset, i.EndOffset)
				continue
			}
			r.Incidents = append(r.Incidents, protocol.MirroredTopicRecordIncident{
				Partition: i.Partition, Kind: i.Kind, Offset: i.Offset, EndOffset: i.EndOffset,
			})
		}
		return records, nil
	})
	return new(protocol.ReportMirrorIncidentsResponse), err
}

// addIncidents adds a topic's skipped records to notices, and its other incidents to f.
func addIncidents(f, notices health.Findings, topic string, r *protocol.MirroredTopicRecord) {
	for _, i := range r.Incidents {
		to := f
		if i.Kind == protocol.MirrorSkipped {
			to = notices
		}
		to.Add(partitionName(topic, i.Partition), incident(i).Error())
	}
}

func partitionName(topic string, index int32) string { return fmt.Sprintf("%s-%d", topic, index) }

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
