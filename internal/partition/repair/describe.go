package repair

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// maxFormattedRanges bounds the length of messages.
const maxFormattedRanges = 10

// FormatRanges returns text such as "3-7, 12", with inclusive bounds. It abbreviates a long list.
func FormatRanges(ranges []commitlog.OffsetRange) string {
	var parts []string
	for i, r := range ranges {
		switch {
		case i == maxFormattedRanges:
			return fmt.Sprintf("%s and %d more ranges", strings.Join(parts, ", "), len(ranges)-i)
		case r.To-r.From > 1:
			parts = append(parts, fmt.Sprintf("%d-%d", r.From, r.To-1))
		case r.To > r.From:
			parts = append(parts, fmt.Sprint(r.From))
		}
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// describe returns the status after a failed attempt that no rebuild follows.
func (o *outcome) describe() Status {
	switch {
	case errors.Is(o.err, commitlog.ErrNoSpaceForRepair):
		return Status{Stuck: true, Detail: "its repair needs free space for one segment"}
	case o.err != nil:
		return Status{Stuck: true, Detail: "its files cannot be read or written: " + protocol.Detail(o.err)}
	case o.unusable:
		return Status{Stuck: true, Lost: true, Detail: "it cannot be opened, although no flushed batch is corrupt"}
	}
	failures := o.peers.describeFailures()
	causes := slices.Concat(failures, o.peers.describeHoldings())
	detail := "offsets " + FormatRanges(o.Missing) + " are unreadable"
	if o.awaitsPeers && len(failures) == 0 {
		return Status{} // the broker is starting, or another one is about to be fenced
	}
	if len(causes) == 0 {
		return Status{Stuck: true, Lost: true, Detail: detail + ", and no other copy has them"}
	}
	lost := len(failures) == 0 && o.peers.countHeld() < commitlog.CountOffsets(o.Missing)
	detail += "; " + strings.Join(causes, "; ")
	if len(failures) == 0 && !lost {
		detail += ", which the repair cannot use"
	}
	return Status{Stuck: true, Lost: lost, Detail: detail}
}

// countHeld returns the number of missing offsets that some copy has.
func (list peers) countHeld() int64 {
	var all []commitlog.OffsetRange
	for _, p := range list {
		for _, h := range p.holdings {
			all = append(all, h.offsets...)
		}
	}
	return commitlog.CountOffsets(commitlog.MergeRanges(all))
}
