package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
)

// Incomplete is the error of a call whose result is valid, but lacks the parts that unavailable brokers hold. It is an
// error so that a caller that does not expect it, such as one that changes the cluster, stops. A caller that can use a
// partial result passes the error to Absorb, or runs under Gather. The zero value lacks nothing.
type Incomplete struct {
	Missing []Missing `json:"missing"`
	// MetadataAgeMs is the age of the last known metadata if the cluster has no controller. It is 0 if there is one, or
	// if the age is unknown. Only Gather sets it.
	MetadataAgeMs int64 `json:"metadata_age_ms"`
}

// Missing is one part that a result lacks.
type Missing struct {
	What   string `json:"what"`   // a plural noun, such as "log directories"
	Broker int32  `json:"broker"` // the broker that has the part; health.None if no broker is in charge of it
	// Partitions, or Names of groups or transactional IDs, narrow the part down. Both are sorted. If both are empty,
	// everything of that kind on Broker is missing.
	Partitions []health.PartitionID `json:"partitions,omitempty"`
	Names      []string             `json:"names,omitempty"`
	Reason     string               `json:"reason"`
	Text       string               `json:"text"` // all of the above in one line, with at most three examples

	err error
}

func (m *Missing) describe() string {
	const maxExamples = 3
	var examples []string
	for _, p := range m.Partitions[:min(len(m.Partitions), maxExamples)] {
		examples = append(examples, p.String())
	}
	for _, name := range m.Names[:min(len(m.Names), maxExamples)] {
		examples = append(examples, fmt.Sprintf("%q", name)) // clients choose these names
	}
	text := m.What
	if len(examples) > 0 {
		text += " of " + strings.Join(examples, ", ")
	}
	if more := len(m.Partitions) + len(m.Names) - len(examples); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	if m.Broker != health.None {
		text += " on " + health.NameIDs("broker", m.Broker)
	}
	return text + ": " + m.Reason
}

func (in *Incomplete) Error() string { return in.list().Error() }

func (in *Incomplete) list() error {
	var missing []string
	for i := range in.Missing {
		missing = append(missing, in.Missing[i].Text)
	}
	return ListError("the result is incomplete; it lacks", missing...)
}

// Unwrap returns the causes.
func (in *Incomplete) Unwrap() (causes []error) {
	for i := range in.Missing {
		causes = append(causes, in.Missing[i].err)
	}
	return causes
}

// Absorb adds the missing parts of err to in and returns nil, if err is an *Incomplete. It returns any other error
// unchanged, including one that wraps an *Incomplete.
func (in *Incomplete) Absorb(err error) error {
	other, ok := err.(*Incomplete)
	if !ok {
		return err
	}
	for _, m := range other.Missing {
		if !slices.ContainsFunc(in.Missing, func(known Missing) bool { return known.Text == m.Text }) {
			in.Missing = append(in.Missing, m)
		}
	}
	return nil
}

// Err returns in, or nil if nothing is missing.
func (in *Incomplete) Err() error {
	if len(in.Missing) == 0 {
		return nil
	}
	return in
}

// add records that m is missing because of cause.
func (in *Incomplete) add(m Missing, cause error) {
	m.err = cause
	m.Reason = strings.TrimPrefix(ErrorText(cause), fmt.Sprintf("broker %d: ", m.Broker)) // Text names the broker already
	if code, ok := errors.AsType[*kerr.Error](cause); ok {
		m.Reason = cmp.Or(unavailabilityReasons[code], m.Reason)
	}
	slices.Sort(m.Names)
	slices.SortFunc(m.Partitions, func(a, b health.PartitionID) int {
		return compareTopicPartitions(a.Topic, a.Partition, b.Topic, b.Partition)
	})
	m.Text = m.describe()
	in.Missing = append(in.Missing, m)
}

var unavailabilityReasons = map[*kerr.Error]string{
	kerr.LeaderNotAvailable:        "no leader",
	kerr.NotLeaderForPartition:     "the broker is not acting as the leader",
	kerr.NotCoordinator:            "the broker is not acting as the coordinator",
	kerr.CoordinatorNotAvailable:   "no coordinator is available",
	kerr.CoordinatorLoadInProgress: "the coordinator is loading its state",
}

// UnavailabilityText is like ErrorText, but has plain words for the error codes of a broker that cannot serve a request now.
func UnavailabilityText(err error) string {
	text := ErrorText(err)
	if code, ok := errors.AsType[*kerr.Error](err); ok && unavailabilityReasons[code] != "" {
		return strings.Replace(text, ErrorText(code), unavailabilityReasons[code], 1)
	}
	return text
}

// isUnavailable reports whether err means that a broker cannot serve a request now, rather than that it rejects it.
func isUnavailable(err error) bool {
	if err == nil || IsRejected(err) || IsUnsupported(err) || errors.Is(err, ErrRepairUnsupported) || errors.Is(err, context.Canceled) {
		return false
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Retriable
	}
	return true
}

// Gather runs read, which must change nothing, and returns what its result lacks, or nil if that is complete and current.
// Without a controller the brokers serve their last known metadata, so the current one is missing too.
//
// It returns the error of read, unless that is an *Incomplete.
func Gather(ctx context.Context, adm Client, read func() error) (*Incomplete, error) {
	staleness := make(chan *Incomplete, 1)
	go func() { staleness <- checkStaleness(ctx, adm) }()
	var missing Incomplete
	if err := missing.Absorb(read()); err != nil {
		return nil, err
	}
	all := <-staleness
	all.Missing = append(all.Missing, missing.Missing...)
	if len(all.Missing) == 0 {
		return nil, nil
	}
	return all, nil
}

// checkStaleness returns an Incomplete that lacks the current metadata if there is no controller, and otherwise nothing.
func checkStaleness(ctx context.Context, adm Client) *Incomplete {
	stale := new(Incomplete)
	meta, err := requestBrokerMetadata(ctx, adm)
	if err != nil || meta.ControllerID >= 0 { // the read itself reports a cluster that does not respond
		return stale
	}
	cause := fmt.Errorf("%w, so this is the last known state", ErrNoController)
	if report := requestOwnReport(ctx, adm); report != nil && report.MetadataAgeMs > 0 {
		stale.MetadataAgeMs = report.MetadataAgeMs
		age := time.Duration(report.MetadataAgeMs) * time.Millisecond
		cause = fmt.Errorf("%w, from %s ago", cause, config.HumanDuration(age))
	}
	stale.add(Missing{What: "recent metadata changes", Broker: health.None}, cause)
	return stale
}

// requestOwnReport returns the health report of any broker. It is nil if there is none, or the user may not read it.
func requestOwnReport(ctx context.Context, adm Client) *health.Report {
	to := adm.AnyBroker()
	if b := findResponsiveBroker(ctx, adm); b != nil {
		to = withoutTimeout{b}
	}
	return askForReport(ctx, to).report
}
