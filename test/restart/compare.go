package restart

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxDifferences limits the number of reported differences.
const maxDifferences = 40

// compare returns the differences between the model and an observation.
func compare(want, got *Observation) []string {
	out := slices.Clone(got.problems)
	for _, name := range slices.Sorted(maps.Keys(want.lines)) {
		seen, found := got.lines[name]
		switch {
		case !found && want.optional[name]:
		case !found:
			out = append(out, fmt.Sprintf("%s: missing, want %s", name, want.lines[name]))
		case seen != want.lines[name]:
			out = append(out, fmt.Sprintf("%s: %s, want %s", name, seen, want.lines[name]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(got.lines)) {
		if _, found := want.lines[name]; !found {
			out = append(out, fmt.Sprintf("%s: %s, want nothing", name, got.lines[name]))
		}
	}
	return out
}

// checkpoint is the expected state after an operation.
type checkpoint struct {
	at      int // file system operation count
	want    *Observation
	op      string // the operation
	touched string // the group or transaction that the operation changed in several requests
}

// compareEither returns the observed lines that match neither the state before an operation nor the state after it.
func compareEither(before, after checkpoint, got *Observation) []string {
	out := slices.Clone(got.problems)
	again := repeatedMarkers(after.want, got)
	names := maps.Clone(before.want.lines)
	maps.Copy(names, after.want.lines)
	maps.Copy(names, got.lines)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		seen, found := got.lines[name]
		fits := func(d *Observation) bool {
			want, expected := d.lines[name]
			return found == expected && seen == want || !found && d.optional[name]
		}
		if fits(before.want) || fits(after.want) || again[name] || isIntermediate(name, after.touched) ||
			dirMayChange(name, got, before.want) {
			continue
		}
		out = append(out, fmt.Sprintf("%s: %q (%t), want %q or %q", name, seen, found,
			before.want.lines[name], after.want.lines[name]))
	}
	return out
}

// dirMayChange reports whether the line is the directory of a log that startup may place again. That happens if the
// operation creates the log, or if power loss removed its empty directory before the metadata recorded the location.
func dirMayChange(name string, got, before *Observation) bool {
	log, isDir := strings.CutSuffix(name, " dir")
	if _, found := got.lines[name]; !found || !isDir || !strings.HasPrefix(name, "log ") {
		return false
	}
	_, existed := before.lines[name]
	return !existed || strings.HasPrefix(got.lines[log+" bounds"], "start 0, end 0,")
}

// isIntermediate reports whether the line describes state that changes over several requests: a group and its
// members, or a transaction that is aborted before its epoch is bumped.
func isIntermediate(name, touched string) bool {
	return touched != "" && (name == touched || strings.HasPrefix(name, touched+" member "))
}

// repeatedMarkers returns the lines that differ because the completion of a transaction was interrupted. As in
// Kafka, a coordinator rewrites a marker if it cannot tell whether the partition has it.
func repeatedMarkers(want, got *Observation) map[string]bool {
	out := map[string]bool{}
	for tp, l := range want.logs {
		last := got.lines[fmt.Sprintf("log %v @%08d", tp, l.end-1)]
		name := fmt.Sprintf("log %v @%08d", tp, l.end)
		if !strings.HasPrefix(last, "marker ") || got.lines[name] != last {
			continue
		}
		out[name], out[fmt.Sprintf("log %v bounds", tp)] = true, true
		for line := range got.lines {
			if strings.HasPrefix(line, fmt.Sprintf("log %v epoch ", tp)) {
				out[line] = true
			}
		}
	}
	return out
}

// mayForget reports whether the line describes a producer with no remaining records in a moved partition. As in
// Kafka, the copy rebuilds producer state from the records.
func (d *Observation) mayForget(name string) bool {
	tp, id, ok := strings.Cut(strings.TrimPrefix(name, "log "), " producer ")
	if !ok || !slices.Contains(d.moved, tp) {
		return false
	}
	for line, text := range d.lines {
		if strings.HasPrefix(line, "log "+tp+" @") && strings.Contains(text, " producer "+id+"/") {
			return false
		}
	}
	return true
}

// compareAcrossRestart returns changes across a restart in state that the model does not cover. It allows for
// ongoing compaction.
func compareAcrossRestart(before, after *Observation) []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(before.extra)) {
		now, found := after.extra[name]
		if _, line := after.lines[name]; !found && !line && strings.HasPrefix(name, "log ") &&
			strings.Contains(name, "@") {
			continue // a marker, compared elsewhere
		}
		if now != before.extra[name] && !before.mayForget(name) {
			out = append(out, fmt.Sprintf("%s: %q after the restart, %q before it", name, now,
				before.extra[name]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after.extra)) {
		if _, found := before.extra[name]; !found {
			out = append(out, fmt.Sprintf("%s: %q after the restart, nothing before it", name,
				after.extra[name]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after.lines)) {
		if _, found := before.lines[name]; !found && strings.Contains(name, "@") {
			out = append(out, fmt.Sprintf("%s: %s is back after the restart", name,
				after.lines[name]))
		}
	}
	return out
}

func formatDifferences(out []string) string {
	if len(out) > maxDifferences {
		out = append(slices.Clone(out[:maxDifferences]), fmt.Sprintf("and %d more",
			len(out)-maxDifferences))
	}
	return strings.Join(out, "\n")
}
