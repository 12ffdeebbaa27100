package sim

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/test/chaos"
)

// errorFraming matches the lines of an error that name no cause: headings, hints and warnings.
var errorFraming = regexp.MustCompile(`^$|:$|^(See|To find the cause|Set|List|That broker is down|The broker's disk is full or has failed)\b|` +
	`^no response from .* yet, retrying|^\.\.\. and \d+ more|holds records that no in-sync replica has|^\d+-\d+$`)

// errorCause is a cause that a command may name. match holds the submatches of pattern.
type errorCause struct {
	pattern *regexp.Regexp
	isTrue  func(h *aged, match []string) bool
}

// errorCauses lists the causes that can be true in an aged cluster. The first that matches a line applies.
var errorCauses = []errorCause{
	{regexp.MustCompile(`has no controller`), func(h *aged, _ []string) bool { return h.mayLackController() }},
	{regexp.MustCompile(`brokers? ([\d, and]+?)(: the broker|: broker)? (is|are) down`), func(h *aged, match []string) bool {
		// To a broker behind a network partition, all others are down.
		return len(h.disconnected) > 0 || h.allMachines(match[1], h.isImpaired)
	}},
	{regexp.MustCompile(`broker (\d+), which has the fault disk-full`), func(h *aged, match []string) bool {
		return h.allMachines(match[1], hasFullVolume)
	}},
	{regexp.MustCompile(`start broker (\d+) first`), func(h *aged, match []string) bool {
		return len(h.disconnected) > 0 || h.allMachines(match[1], h.isImpaired)
	}},
	{regexp.MustCompile(`would depend on broker`), func(h *aged, _ []string) bool { return h.hasFault() }},
	{regexp.MustCompile(`^broker (\d+) does not exist or has no usable disk`), func(h *aged, match []string) bool {
		return h.allMachines(match[1], h.isImpaired)
	}},
	{regexp.MustCompile(`disks? of brokers? ([\d, and]+) (is|are) full`), func(h *aged, match []string) bool {
		return h.allMachines(match[1], hasFullVolume)
	}},
	{regexp.MustCompile(`(\S+-\d+)(?: on broker \d+)?: KAFKA_STORAGE_ERROR`), func(h *aged, match []string) bool {
		return h.countFullMachines() > 0 || h.allPartitions(match[1], h.isTampered) // the replica may have lost its log
	}},
	{regexp.MustCompile(`KAFKA_STORAGE_ERROR|B available$`), func(h *aged, _ []string) bool { return h.countFullMachines() > 0 }},
	{regexp.MustCompile(`^(.*): (no leader|LEADER_NOT_AVAILABLE)`), func(h *aged, match []string) bool {
		return h.allPartitions(match[1], h.mayBeOffline)
	}},
	{regexp.MustCompile(`^` + busyTopic + `-\d+ has no offset`), func(*aged, []string) bool { return true }}, // its records expire
	{regexp.MustCompile(`^topic (\S+): INVALID_CONFIG: .* local\.retention\.ms`), func(_ *aged, match []string) bool { return isTiered(match[1]) }},
	{regexp.MustCompile(`is not acting as the (leader|coordinator)`), func(h *aged, _ []string) bool { return h.hasFault() }},
	{regexp.MustCompile(`^(.*): CORRUPT_MESSAGE`), func(h *aged, match []string) bool {
		return h.allPartitions(match[1], h.isTampered)
	}},
	{regexp.MustCompile(`on broker (\d+): (timed out|cannot connect)`), func(h *aged, match []string) bool {
		return h.mayLackController() || h.allMachines(match[1], h.isImpaired)
	}},
	{regexp.MustCompile(`connection refused by 10\.0\.0\.(\d+):`), func(h *aged, match []string) bool {
		return h.allMachines(match[1], h.isImpaired)
	}},
	{regexp.MustCompile(`(?i)broker (\d+)(, but it)? is being decommissioned`), func(h *aged, match []string) bool {
		return h.allMachines(match[1], h.mayBeDecommissioned)
	}},
	{regexp.MustCompile(`broker (\d+), but no such broker is registered`), func(h *aged, match []string) bool {
		// The cluster removes a decommissioned node once it is down.
		return h.allMachines(match[1], h.mayBeDecommissioned) && h.allMachines(match[1], h.isImpaired)
	}},
	{regexp.MustCompile(`node (\d+) is alive`), func(h *aged, match []string) bool { return h.allMachines(match[1], (*Machine).Up) }},
	{regexp.MustCompile(`timed out|cannot connect|no coordinator is available`), func(h *aged, _ []string) bool {
		return len(h.listImpaired()) > 0
	}},
	// The details of these are on the standard output. checkOperations judges those of moves.
	{regexp.MustCompile(`^the cluster is (?:unhealthy|degraded)(: the backup is failing|: .* tiered storage)?`), func(h *aged, match []string) bool {
		blamesBucket := match[1] != ""
		return blamesBucket && h.bucket.mayFail() || h.isBackupLate() || h.hasFault()
	}},
	{regexp.MustCompile(`elections? failed$`), func(h *aged, _ []string) bool {
		// The preferred leader can be a replica that is still being copied. Its move may have ended during the command.
		before := h.image
		return h.hasFault() || len(h.maintained) > 0 || isAddingReplicas(before) || isAddingReplicas(h.latestImage())
	}},
	{regexp.MustCompile(`is not possible: \d+ moves? blocked \(first cause: `), func(h *aged, _ []string) bool {
		return h.hasFault() || len(h.maintained)+len(h.decommissioned) > 0 || len(h.members) <= 3 // each has a replica of jobs
	}},
	{regexp.MustCompile(errBucket.Error()), func(h *aged, _ []string) bool { return h.bucket.mayFail() }},
}

// allMachines reports whether f is true for each machine whose number is in text.
func (h *aged) allMachines(text string, f func(*Machine) bool) bool {
	return !slices.ContainsFunc(regexp.MustCompile(`\d+`).FindAllString(text, -1), func(id string) bool { return !f(h.machine(id)) })
}

// allPartitions reports whether f is true for each partition whose name is in text.
func (h *aged) allPartitions(text string, f func(chaos.Partition) bool) bool {
	return !slices.ContainsFunc(regexp.MustCompile(`([\w-]+)-(\d+)\b`).FindAllStringSubmatch(text, -1), func(match []string) bool {
		return !f(parsePartition(match[1], match[2]))
	})
}

func parsePartition(topic, digits string) chaos.Partition {
	index, _ := strconv.Atoi(digits)
	return chaos.TP(topic, int32(index))
}

func isAddingReplicas(img *metadata.Image) bool {
	if img == nil {
		return false
	}
	for topic := range img.Topics() {
		for _, p := range topic.Partitions {
			if len(p.Adding) > 0 {
				return true
			}
		}
	}
	return false
}

func (h *aged) isTampered(tp chaos.Partition) bool { return h.tampered[tp] }

// hasFault reports whether a fault is in place, or can have left a trace.
func (h *aged) hasFault() bool { return len(h.listImpaired()) > 0 || h.degraded || len(h.tampered) > 0 }

// mayBeOffline reports whether the test has done something that can leave a partition without a leader.
func (h *aged) mayBeOffline(tp chaos.Partition) bool {
	if h.mayLackController() || h.tampered[tp] {
		return true
	}
	return slices.ContainsFunc(h.latestImage().Topic(tp.Topic).Partitions[tp.Index].Replicas, func(id metadata.BrokerID) bool {
		return h.isImpaired(h.pool[id-1])
	})
}

// isImpaired reports whether the test has done something that can keep a machine from responding.
func (h *aged) isImpaired(m *Machine) bool {
	return !slices.Contains(h.members, m) || !isServing(m) || h.disconnected[m] || hasFullVolume(m)
}

func (h *aged) listImpaired() (numbers []int) {
	for _, m := range h.members {
		if h.isImpaired(m) {
			numbers = append(numbers, m.Number)
		}
	}
	return numbers
}

func (h *aged) describeFaults() string {
	return fmt.Sprintf("the machines %v impaired and degraded=%v", h.listImpaired(), h.degraded)
}

// mayLackController reports whether the faults can have cost the quorum its majority. A node that has lost its metadata
// does not vote.
func (h *aged) mayLackController() bool {
	impaired := len(h.listImpaired())
	return impaired > 1 || impaired == 1 && h.degraded
}

// checkErrorText returns an error if a command's error names no cause, or a known cause that is false. A line that matches
// rejection is true. An unknown cause is logged, because it is usually a reworded message.
func (h *aged) checkErrorText(text, rejection string) error {
	hasCause := false
	for line := range strings.Lines(text) {
		line = strings.TrimPrefix(strings.TrimSpace(line), "jocko: ")
		if errorFraming.MatchString(line) {
			continue
		}
		hasCause = true
		if rejection != "" && regexp.MustCompile(rejection).MatchString(line) {
			continue
		}
		i := slices.IndexFunc(errorCauses, func(c errorCause) bool { return c.pattern.MatchString(line) })
		if i < 0 {
			// Unlike t.Log, this is printed if the test passes.
			fmt.Printf("%s: the cause %q is not in errorCauses, and was not checked\n", h.t.Name(), line)
			continue
		}
		if c := errorCauses[i]; !c.isTrue(h, c.pattern.FindStringSubmatch(line)) {
			return fmt.Errorf("the cause %q is not true", line)
		}
	}
	if !hasCause {
		return errors.New("no cause is named")
	}
	return nil
}
