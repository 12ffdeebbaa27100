package client

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/travisjeffery/jocko/internal/base/textfile"
)

// ResetPlan holds offsets by group, topic and partition.
type ResetPlan map[string]map[string]map[int32]int64

// ParseResetPlan parses CSV lines of group,topic,partition,offset. If groups has exactly one element, the group
// column is optional. Errors include the line number.
func ParseResetPlan(in io.Reader, groups []string) (ResetPlan, error) {
	r := csv.NewReader(textfile.NewReader(in))
	r.FieldsPerRecord, r.TrimLeadingSpace, r.ReuseRecord = -1, true, true
	plan := ResetPlan{}
	for {
		fields, err := r.Read()
		if errors.Is(err, io.EOF) {
			return plan, nil
		}
		if err != nil {
			return nil, err
		}
		line, _ := r.FieldPos(0)
		if len(fields) == 3 && len(groups) == 1 {
			fields = []string{groups[0], fields[0], fields[1], fields[2]}
		}
		if err := plan.add(fields, len(groups)); err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
	}
}

func (p ResetPlan) add(fields []string, groups int) error {
	if len(fields) == 3 {
		return fmt.Errorf("topic,partition,offset requires exactly one GROUP, not %d", groups)
	}
	if len(fields) != 4 {
		return fmt.Errorf("want topic,partition,offset or group,topic,partition,offset, not %s",
			Plural(int64(len(fields)), "field"))
	}
	group, topic := unescapeCell(fields[0]), unescapeCell(fields[1])
	partition, err := strconv.ParseInt(fields[2], 10, 32)
	if err != nil || partition < 0 {
		return fmt.Errorf("%q is not a partition number", fields[2])
	}
	offset, err := strconv.ParseInt(fields[3], 10, 64)
	if err != nil || offset < 0 {
		return fmt.Errorf("%q is not an offset", fields[3])
	}
	if p[group] == nil {
		p[group] = map[string]map[int32]int64{}
	}
	if p[group][topic] == nil {
		p[group][topic] = map[int32]int64{}
	}
	if _, duplicate := p[group][topic][int32(partition)]; duplicate {
		return fmt.Errorf("%s is listed twice", PartitionName(topic, int32(partition)))
	}
	p[group][topic][int32(partition)] = offset
	return nil
}

// WriteResetPlan writes a plan in the format read by ParseResetPlan and kafka-consumer-groups. If singleGroup is
// set, it omits the group column. It escapes a name that a spreadsheet would evaluate. It returns the error of w.
func WriteResetPlan(w io.Writer, plan []OffsetReset, singleGroup bool) error {
	out := csv.NewWriter(w)
	for _, r := range plan {
		fields := []string{
			escapeCell(r.Group), escapeCell(r.Topic), strconv.Itoa(int(r.Partition)),
			strconv.FormatInt(r.Offset, 10),
		}
		if singleGroup {
			fields = fields[1:]
		}
		if err := out.Write(fields); err != nil {
			return err
		}
	}
	out.Flush()
	return out.Error()
}
