package sim

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/doctor"
	"github.com/travisjeffery/jocko/test/chaos"
)

// A remedy is a kind of command with which the doctor proposes to resolve a finding.
type remedy struct {
	pattern *regexp.Regexp
	effect  doctor.Effect // the one that the doctor must declare
	// subject is a regular expression, in which $1 and so on stand for the submatches of pattern. It matches the evidence
	// that the command must remove from its finding.
	subject string
	// moves is set if the command starts an operation, which may stand still for a true cause.
	moves bool
	// prepare may be nil. It is called before the command, and returns a function that enters the command's effect in the
	// oracle once it is accepted.
	prepare func(h *aged, match []string) (record func())
}

// remedies has no entry that consents to a loss, apart from the election of `partition recover`. Its salvage gives up
// only records of which no intact copy exists, and the ledger does not require those.
var remedies = []remedy{
	{
		pattern: regexp.MustCompile(`^broker decommission (\d+)$`), effect: doctor.IfPermanent, subject: `^broker $1\b`, moves: true,
		prepare: func(h *aged, match []string) func() { return func() { h.decommissioned[h.machine(match[1])] = true } },
	},
	{
		pattern: regexp.MustCompile(`^topic alter (\S+) --replication-factor (\d)`), effect: doctor.Fixes, subject: `^topic $1$$`, moves: true,
		prepare: func(h *aged, match []string) func() {
			return func() { h.factors[match[1]], _ = strconv.Atoi(match[2]) }
		},
	},
	{pattern: regexp.MustCompile(`^cluster rebalance`), effect: doctor.Fixes, subject: `.`, moves: true},
	{pattern: regexp.MustCompile(`^partition elect --all$`), effect: doctor.Fixes, subject: `.`},
	{pattern: regexp.MustCompile(`^cluster voters --add`), effect: doctor.Fixes, subject: `^the voters are node \d+$$`},
	{pattern: regexp.MustCompile(`^config unset broker (\d+) (\S+)$`), effect: doctor.Fixes, subject: `^$2 is .*"2000000" on brokers? [^"]*\b$1\b`},
	{pattern: regexp.MustCompile(`^group reset-offsets (\S+) --topic (\S+)`), effect: doctor.Fixes, subject: `^group "$1" .* of $2,`},
	{pattern: regexp.MustCompile(`^quarantine remove (\S+) --broker (\d+)$`), effect: doctor.Fixes, subject: `^broker $2: $1 in`},
	{
		pattern: regexp.MustCompile(`^partition recover (\S+)$`), effect: doctor.LosesData,
		subject: `^partitions-offline $1-\d+$$|^$1-\d+ .*no other copy has them`, prepare: (*aged).prepareRecovery,
	},
}

func (h *aged) prepareRecovery(match []string) func() {
	var records []func()
	for _, p := range h.latestImage().Topic(match[1]).Partitions {
		// Unless the test has tampered with it, no loss is necessary, so the operator would not expect one.
		if tp := chaos.TP(match[1], p.ID); p.Leader < 0 && h.tampered[tp] {
			records = append(records, h.prepareUncleanElection(tp))
		}
	}
	return func() {
		for _, record := range records {
			record()
		}
	}
}

// makeMistake runs commands that give the doctor something to find. The faults may make them fail.
func (h *aged) makeMistake() {
	if h.r.IntN(2) == 0 {
		h.execute(fmt.Sprintf("config set broker %d message.max.bytes=2000000", h.pickMember().Number))
		return
	}
	if conn, err := h.clients.connectToLeader(h.r, chaos.TP("scratch", 0)); err == nil {
		for range 3 {
			_, batch := h.ledger.newBatch(10)
			_, _ = conn.Produce(chaos.TP("scratch", 0), batch, -1)
		}
		conn.Close()
	}
	h.execute("records trim scratch --before latest")
}

// diagnose runs the doctor. The report is empty if no broker responds.
func (h *aged) diagnose() (report doctor.Report) {
	r, interrupted := h.execute("doctor --json")
	if err := json.Unmarshal([]byte(r.Stdout), &report); interrupted || err != nil && len(h.listImpaired()) < len(h.members) {
		h.abort("the doctor has no report, with %s: %v", h.describeFaults(), r)
	}
	for _, f := range report.Findings {
		h.Note("the doctor finds %s: %q, %q, %q", f.ID, f.Evidence, f.Commands, f.Obstacles)
	}
	return report
}

// consultDoctor follows the doctor's advice for some findings, with the faults in place.
func (h *aged) consultDoctor() {
	time.Sleep(reactionTime)
	for range 1 + h.r.IntN(3) {
		h.followDoctor()
	}
}

// followDoctor runs the commands of one finding, and reports whether any of them was meant to change something.
func (h *aged) followDoctor() bool {
	findings := h.diagnose().Findings
	isRemedy := func(a doctor.Action) bool { return a.Effect != doctor.Shows }
	if curable := slices.DeleteFunc(slices.Clone(findings), func(f doctor.Finding) bool {
		return !slices.ContainsFunc(f.Actions, isRemedy)
	}); len(curable) > 0 {
		findings = curable
	}
	if len(findings) == 0 {
		return false
	}
	f := findings[h.r.IntN(len(findings))]
	for _, a := range f.Actions {
		if !isRemedy(a) {
			h.checkCommand(Command{Line: strings.TrimPrefix(a.Command, "jocko ")})
		}
	}
	actions := slices.DeleteFunc(f.Actions, func(a doctor.Action) bool { return !isRemedy(a) })
	if len(actions) == 0 {
		return false
	}
	// The commands for a skew resolve it together. Any other has a subject of its own, and may make the rest obsolete.
	if f.ID != "skew" {
		actions = []doctor.Action{actions[h.r.IntN(len(actions))]}
	}
	var subject *regexp.Regexp
	for _, a := range actions {
		if subject = h.applyRemedy(a); subject == nil {
			return true
		}
	}
	h.await(fmt.Sprintf("%v has resolved %s", actions, f.ID), func() error { return h.checkResolved(f.ID, subject) })
	h.checkDisks()
	return true
}

// applyRemedy runs a suggested command as it is printed. It must be accepted and lose no record. The result matches the
// evidence that must now disappear. It is nil if the command was obsolete, or if its operation stands still for true causes.
func (h *aged) applyRemedy(a doctor.Action) (subject *regexp.Regexp) {
	line := strings.TrimPrefix(a.Command, "jocko ")
	i := slices.IndexFunc(remedies, func(r remedy) bool { return r.pattern.MatchString(line) })
	if i < 0 || remedies[i].effect != a.Effect {
		h.abort("the doctor suggests %+v, which is not a known remedy", a)
	}
	remedy := remedies[i]
	match := remedy.pattern.FindStringSubmatch(line)
	isDecommission := strings.HasPrefix(line, "broker decommission")
	if isDecommission && len(h.members)-len(h.decommissioned) <= 3 && !h.mayBeDecommissioned(h.machine(match[1])) {
		return nil // see decommission
	}
	record := func() {}
	if remedy.prepare != nil {
		record = remedy.prepare(h, match)
	}
	if a.Effect == doctor.LosesData {
		line += " --yes" // the operator's answer to the prompt
	}
	r, interrupted := h.execute(line)
	isUnfinished := remedy.moves && (interrupted || unfinishedOperation.MatchString(r.Stderr))
	if r.Code != 0 && !isUnfinished {
		// The cluster may have changed since the report, for example by repairing itself.
		if h.isSuggested(a) {
			h.abort("the doctor suggests `%s`, which fails with %s: %v", a.Command, h.describeFaults(), r)
		}
		return nil
	}
	record()
	h.checkDisks()
	if isUnfinished {
		h.auditOperations()
		return nil
	}
	if isDecommission {
		h.dismiss(h.machine(match[1]))
		h.stop(h.machine(match[1]))
	}
	return regexp.MustCompile(remedy.pattern.ReplaceAllString(match[0], remedy.subject))
}

// unfinishedOperation matches the error of a command whose operation was accepted, but has met an obstacle since.
var unfinishedOperation = regexp.MustCompile(`is blocked`)

func (h *aged) isSuggested(a doctor.Action) bool {
	return slices.ContainsFunc(h.diagnose().Findings, func(f doctor.Finding) bool { return slices.Contains(f.Actions, a) })
}

// checkResolved returns an error if a finding still has evidence, or a partition among its symptoms, that matches subject.
func (h *aged) checkResolved(finding string, subject *regexp.Regexp) error {
	for _, f := range h.diagnose().Findings {
		lines := f.Evidence
		for _, s := range f.Symptoms {
			for _, p := range s.Subjects {
				lines = append(lines, fmt.Sprintf("%s %s-%d", s.ID, p.Topic, *p.Partition))
			}
		}
		if i := slices.IndexFunc(lines, subject.MatchString); i >= 0 && f.ID == finding {
			time.Sleep(8 * time.Second) // the doctor is expensive
			return fmt.Errorf("the doctor still reports %q", lines[i])
		}
	}
	return nil
}

// followDoctorToTheEnd follows the doctor in a cluster without faults until it has nothing more to suggest.
func (h *aged) followDoctorToTheEnd() {
	const maxRemedies = 100
	for range maxRemedies {
		if !h.followDoctor() {
			return
		}
	}
	h.abort("the doctor still suggests commands after %d of them", maxRemedies)
}
