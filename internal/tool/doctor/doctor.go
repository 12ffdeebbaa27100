// Package doctor examines a Kafka cluster for problems that exist or are about to, and says how to fix them. It is
// an ordinary client: it changes nothing, sees only what its user may see, and also works against Apache Kafka.
//
// The problems that exist come from the cluster's health report, with one finding for each root cause.
//
// Run returns a Report. The package does not print.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Severity ranks a finding.
type Severity string

// The severities, most urgent first.
const (
	Critical Severity = "critical" // clients are failing or data is being lost
	Warning  Severity = "warning"  // the cluster is degraded, or will be without action
	Unknown  Severity = "unknown"  // a part of the cluster did not report
	Info     Severity = "info"     // nobody needs to act
)

var severities = []Severity{Critical, Warning, Unknown, Info}

// A Finding is one problem. Its text may contain names that clients chose, such as group IDs.
type Finding struct {
	Check    string   `json:"check"`
	ID       string   `json:"id"` // the kind of problem; stable across versions
	Severity Severity `json:"severity"`
	Summary  string   `json:"summary"`
	Evidence []string `json:"evidence"` // at most maxItems lines, and one that counts the rest
	// Subjects is parallel to Evidence, without the line that counts the rest. A subject may be empty.
	Subjects []Subject `json:"subjects"`
	Symptoms []Symptom `json:"symptoms,omitempty"` // of a root cause, the most severe first
	Fix      string    `json:"fix"`
	Actions  []Action  `json:"actions"`  // those that lose data last
	Commands []string  `json:"commands"` // the command of each action
	// Obstacles says in one line each why a command that would help is not among the actions.
	Obstacles []string `json:"obstacles,omitempty"`

	rank     int      // negative for a root cause, in the order of the health report
	isOutage bool     // see advice
	omitted  int      // lines of evidence that the health report or omitIfFull has left out
	tried    []string // the commands that were dry-run
}

// A Subject is what a line of evidence is about. Only the fields that apply are set.
type Subject struct {
	Broker    *int32 `json:"broker,omitempty"`
	Dir       string `json:"dir,omitempty"` // a log directory of Broker
	Topic     string `json:"topic,omitempty"`
	Partition *int32 `json:"partition,omitempty"` // of Topic
	Group     string `json:"group,omitempty"`
}

func partitionSubject(topic string, partition int32) Subject {
	return Subject{Topic: topic, Partition: &partition}
}

// A Symptom is an effect of a root cause.
type Symptom struct {
	ID       string    `json:"id"` // such as partitions-offline; stable across versions
	Summary  string    `json:"summary"`
	Subjects []Subject `json:"subjects,omitempty"` // the first maxItems
}

func (f *Finding) addEvidence(subject Subject, line string) {
	f.Subjects = append(f.Subjects, subject)
	f.Evidence = append(f.Evidence, line)
}

// omitIfFull reports whether a further line of evidence would not be shown, and if so counts it. A check must call it before it
// formats a line if clients choose both the number of lines and the names in them.
func (f *Finding) omitIfFull() bool {
	isFull := len(f.Evidence) > maxItems // addFinding replaces the last line with the count
	if isFull {
		f.omitted++
	}
	return isFull
}

// Reason classifies why a check did not run.
type Reason string

// The reasons.
const (
	Excluded     Reason = "excluded"     // by Options.Skip
	Inapplicable Reason = "inapplicable" // the check has no meaning for this connection or state
	Unauthorized Reason = "unauthorized" // the user lacks a permission
	Unsupported  Reason = "unsupported"  // the cluster lacks an API
	Failed       Reason = "failed"       // a request failed, which is itself a sign of trouble
)

// Skipped is a check that did not run, or examined only a part of the cluster.
type Skipped struct {
	Check  string `json:"check"`
	Reason Reason `json:"reason"`
	Detail string `json:"detail"`
	Cause  string `json:"cause,omitempty"` // the ID of the finding that explains why the check has Failed, if there is one

	isUnavailable bool // brokers did not respond, or have no leader or coordinator to offer
}

// Report is the result of Run, and the output of `doctor --format json`.
type Report struct {
	// Status is that of the most severe finding above Info. Without one, it is unknown if a check was Unauthorized or
	// has Failed, or if there is no health report.
	Status   health.Status `json:"status"`
	Healthy  bool          `json:"healthy"`  // false if the status is unknown, too
	Findings []Finding     `json:"findings"` // root causes first, and then the most urgent
	Passed   []string      `json:"passed"`   // checks that ran completely and found nothing above Info
	Skipped  []Skipped     `json:"skipped"`
}

// Options configures Run. Zero values select the defaults.
type Options struct {
	Skip    []string      // names of checks not to run
	Timeout time.Duration // of each check, and of the initial metadata request: 30 s
	// TransactionAge is how long a transaction must have been idle to count as hanging: 15 min, Kafka's default
	// transaction.max.timeout.ms.
	TransactionAge time.Duration
	// AvoidLogScans is for callers that poll. The commands whose dry runs make a broker read a whole log are then not
	// dry-run, and are suggested with --dry-run instead.
	AvoidLogScans bool
}

// A check adds its findings to r. After an error, the findings added so far are still reported.
type check struct {
	name string
	run  func(ctx context.Context, c *cluster, r *result) error
}

var checks = []check{
	{"brokers", reportCauses},
	{"listeners", checkListeners},
	{"quorum", checkQuorum},
	{"partitions", reportCauses},
	{"replication-factor", checkReplicationFactor},
	{"balance", checkBalance},
	{"disks", checkDisks},
	{"corruption", checkCorruption},
	{"groups", checkGroups},
	{"transactions", checkTransactions},
	{"clients", reportCauses},
	{"connect", checkConnect},
	{"mirrors", checkMirrors},
	{"certificates", checkCertificates},
	{"configs", checkConfigs},
}

// Checks returns the names of all checks.
func Checks() (names []string) {
	for _, c := range checks {
		names = append(names, c.name)
	}
	return names
}

// Run runs the checks concurrently. It returns an error only if the cluster's metadata is unavailable or ctx ends.
func Run(ctx context.Context, adm client.Client, opt Options) (*Report, error) {
	opt.Timeout = cmp.Or(opt.Timeout, 30*time.Second)
	opt.TransactionAge = cmp.Or(opt.TransactionAge, 15*time.Minute)
	loading, cancel := context.WithTimeout(ctx, opt.Timeout)
	defer cancel()
	c, err := loadCluster(loading, adm, opt)
	if err != nil {
		return nil, err
	}
	c.health, c.healthErr = client.CheckHealth(loading, adm)
	checking, cancel := context.WithTimeout(ctx, opt.Timeout)
	defer cancel()
	c.shareRequests(checking)
	results := make([]result, len(checks))
	var wg sync.WaitGroup
	for i, ch := range checks {
		r := &results[i]
		r.check = ch.name
		r.dismissed = c.listDismissed()
		if slices.Contains(opt.Skip, ch.name) {
			r.skipped = []Skipped{{Check: ch.name, Reason: Excluded, Detail: "excluded on request"}}
			continue
		}
		wg.Go(func() { r.skip(ch.run(checking, c, r)) })
	}
	wg.Wait()
	report := newReport(results)
	if c.healthErr == nil && slices.ContainsFunc(c.health.Causes, func(cause health.Cause) bool { return len(cause.Symptoms) > 0 }) {
		// The unhealthy partitions are listed under the check of their cause.
		report.Passed = slices.DeleteFunc(report.Passed, func(check string) bool { return check == "partitions" })
	}
	if c.healthErr != nil && report.Healthy { // such as a cluster that lacks the APIs; it may be in an outage
		report.Status = health.Unknown
		report.Healthy = false
	}
	return report, ctx.Err()
}

// newReport merges the results. Its lists are never nil, so that they are arrays in JSON. A check that was skipped in
// part has not passed.
func newReport(results []result) *Report {
	report := &Report{Findings: []Finding{}, Passed: []string{}, Skipped: []Skipped{}}
	for _, r := range results {
		report.Findings = append(report.Findings, r.findings...)
		report.Skipped = append(report.Skipped, r.skipped...)
		if len(r.skipped) == 0 && !slices.ContainsFunc(r.findings, func(f Finding) bool { return f.Severity != Info }) {
			report.Passed = append(report.Passed, r.check)
		}
	}
	slices.SortStableFunc(report.Findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(slices.Index(severities, a.Severity), slices.Index(severities, b.Severity)))
	})
	outage := slices.IndexFunc(report.Findings, func(f Finding) bool { return f.isOutage })
	for i := range report.Skipped {
		if outage >= 0 && report.Skipped[i].isUnavailable {
			report.Skipped[i].Cause = report.Findings[outage].ID
		}
	}
	report.Status = report.deriveStatus()
	report.Healthy = report.Status == health.Healthy
	return report
}

func (r *Report) deriveStatus() health.Status {
	has := func(severity Severity) bool {
		return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Severity == severity })
	}
	isUnexamined := func(s Skipped) bool { return s.Reason == Unauthorized || s.Reason == Failed }
	switch {
	case has(Critical):
		return health.Critical
	case has(Warning):
		return health.Degraded
	case has(Unknown), slices.ContainsFunc(r.Skipped, isUnexamined):
		return health.Unknown
	}
	return health.Healthy
}

// result is the outcome of one check.
type result struct {
	check     string
	dismissed []int32 // see cluster.listDismissed
	findings  []Finding
	skipped   []Skipped
}

// maxItems bounds the evidence and the commands of a finding.
const maxItems = 10

// addFinding reports f unless it has no evidence. A check can therefore add its findings unconditionally.
func (r *result) addFinding(f Finding) {
	n := len(f.Evidence)
	if n == 0 {
		return
	}
	if n > maxItems {
		f.Evidence = append(f.Evidence[:maxItems:maxItems], fmt.Sprintf("and %d more", n+f.omitted-maxItems))
		f.Subjects = f.Subjects[:maxItems]
	}
	f.Check = r.check
	slices.SortStableFunc(f.Actions, func(a, b Action) int {
		return cmp.Compare(slices.Index(effects, a.Effect), slices.Index(effects, b.Effect))
	})
	for _, a := range f.Actions {
		f.Commands = append(f.Commands, a.Command)
	}
	r.findings = append(r.findings, f)
}

// inapplicable is the error of a check that is Inapplicable.
type inapplicable string

func (e inapplicable) Error() string { return string(e) }

// skip records that err kept the check from examining something. It ignores nil, and keeps only the first error of each
// Reason, because one cause usually fails the requests to all brokers.
func (r *result) skip(err error) {
	if err == nil {
		return
	}
	reason := Failed
	var auth *kadm.AuthError
	err = client.FlattenShardErrors(err)
	switch {
	case errors.As(err, new(inapplicable)):
		reason = Inapplicable
	case errors.As(err, &auth), errors.Is(err, kerr.ClusterAuthorizationFailed), errors.Is(err, kerr.TopicAuthorizationFailed),
		errors.Is(err, kerr.GroupAuthorizationFailed), errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		reason = Unauthorized
	case client.IsUnsupported(err), errors.Is(err, kerr.UnsupportedVersion), errors.Is(err, client.ErrRepairUnsupported):
		reason = Unsupported
	}
	detail, _, _ := strings.Cut(client.ErrorText(err), "\n") // the first of joined errors
	incomplete, isIncomplete := errors.AsType[*client.Incomplete](err)
	if isIncomplete {
		i := slices.IndexFunc(incomplete.Missing, func(m client.Missing) bool { return !slices.Contains(r.dismissed, m.Broker) })
		if i < 0 {
			return
		}
		detail = incomplete.Missing[i].Text
	}
	isUnavailable := isIncomplete || client.IsConnectionError(err) || errors.Is(err, context.DeadlineExceeded)
	if !slices.ContainsFunc(r.skipped, func(s Skipped) bool { return s.Reason == reason }) {
		r.skipped = append(r.skipped, Skipped{Check: r.check, Reason: reason, Detail: detail, isUnavailable: reason == Failed && isUnavailable})
	}
}

// count returns "1 noun" or "N nouns" for the length of a list.
func count[T any](list []T, noun string) string { return client.Plural(int64(len(list)), noun) }

// formatCommand returns a jocko command line. Clients choose names, so it quotes args and, if one starts with a dash,
// puts them after "--".
func formatCommand(name, flags string, args ...string) string {
	var quoted []string
	for _, arg := range args {
		quoted = append(quoted, client.ShellQuote(arg))
	}
	words := slices.Concat([]string{"jocko", name}, quoted, strings.Fields(flags))
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = slices.Concat([]string{"jocko", name}, strings.Fields(flags), []string{"--"}, quoted)
	}
	return strings.Join(words, " ")
}
