// Package doctor examines a Kafka cluster for problems that exist or are about to, and says how to fix them. It is
// an ordinary client: it changes nothing, sees only what its user may see, and also works against Apache Kafka.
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

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Severity ranks a finding.
type Severity string

// The severities, most urgent first.
const (
	Critical Severity = "critical" // clients are failing or data is being lost
	Warning  Severity = "warning"  // the cluster is degraded, or will be without action
	Info     Severity = "info"     // the cluster is healthy nonetheless
)

var severities = []Severity{Critical, Warning, Info}

// A Finding is one problem. Its text may contain names that clients chose, such as group IDs.
type Finding struct {
	Check    string   `json:"check"`
	ID       string   `json:"id"` // the kind of problem; stable across versions
	Severity Severity `json:"severity"`
	Summary  string   `json:"summary"`
	Evidence []string `json:"evidence"` // at most maxItems lines, and one that counts the rest
	Fix      string   `json:"fix"`
	Commands []string `json:"commands"` // shell commands that carry out or start the fix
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
}

// Report is the result of Run, and the output of `doctor --format json`.
type Report struct {
	// Healthy is set if no finding is above Info and no check has Failed.
	Healthy  bool      `json:"healthy"`
	Findings []Finding `json:"findings"` // most urgent first
	Passed   []string  `json:"passed"`   // checks that ran completely and found nothing above Info
	Skipped  []Skipped `json:"skipped"`
}

// Options configures Run. Zero values select the defaults.
type Options struct {
	Skip    []string      // names of checks not to run
	Timeout time.Duration // of each check, and of the initial metadata request: 30 s
	// TransactionAge is how long a transaction must have been idle to count as hanging: 15 min, Kafka's default
	// transaction.max.timeout.ms.
	TransactionAge time.Duration
}

// A check adds its findings to r. After an error, the findings added so far are still reported.
type check struct {
	name string
	run  func(ctx context.Context, c *cluster, r *result) error
}

var checks = []check{
	{"brokers", checkBrokers},
	{"listeners", checkListeners},
	{"quorum", checkQuorum},
	{"partitions", checkPartitions},
	{"replication-factor", checkReplicationFactor},
	{"balance", checkBalance},
	{"disks", checkDisks},
	{"corruption", checkCorruption},
	{"groups", checkGroups},
	{"transactions", checkTransactions},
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
	checking, cancel := context.WithTimeout(ctx, opt.Timeout)
	defer cancel()
	c.shareRequests(checking)
	results := make([]result, len(checks))
	var wg sync.WaitGroup
	for i, ch := range checks {
		r := &results[i]
		r.check = ch.name
		if slices.Contains(opt.Skip, ch.name) {
			r.skipped = []Skipped{{ch.name, Excluded, "excluded on request"}}
			continue
		}
		wg.Go(func() { r.skip(ch.run(checking, c, r)) })
	}
	wg.Wait()
	return newReport(results), ctx.Err()
}

// newReport merges the results. Its lists are never nil, so that they are arrays in JSON. A check that was skipped in
// part has not passed, but makes the cluster unhealthy only if a request failed.
func newReport(results []result) *Report {
	report := &Report{Healthy: true, Findings: []Finding{}, Passed: []string{}, Skipped: []Skipped{}}
	for _, r := range results {
		report.Findings = append(report.Findings, r.findings...)
		report.Skipped = append(report.Skipped, r.skipped...)
		switch {
		case slices.ContainsFunc(r.findings, func(f Finding) bool { return f.Severity != Info }),
			slices.ContainsFunc(r.skipped, func(s Skipped) bool { return s.Reason == Failed }):
			report.Healthy = false
		case len(r.skipped) == 0:
			report.Passed = append(report.Passed, r.check)
		}
	}
	slices.SortStableFunc(report.Findings, func(a, b Finding) int {
		return slices.Index(severities, a.Severity) - slices.Index(severities, b.Severity)
	})
	return report
}

// result is the outcome of one check.
type result struct {
	check    string
	findings []Finding
	skipped  []Skipped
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
		f.Evidence = append(f.Evidence[:maxItems:maxItems], fmt.Sprintf("and %d more", n-maxItems))
	}
	f.Commands = slices.Compact(f.Commands)
	f.Check = r.check
	f.Commands = f.Commands[:min(len(f.Commands), maxItems)]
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
	detail, _, _ := strings.Cut(err.Error(), "\n") // the first of joined errors
	if !slices.ContainsFunc(r.skipped, func(s Skipped) bool { return s.Reason == reason }) {
		r.skipped = append(r.skipped, Skipped{r.check, reason, detail})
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
