package client

import "fmt"

// resetKind selects how the new offset is chosen.
type resetKind int

const (
	ResetToEarliest resetKind = iota
	ResetToLatest
	ResetToCurrent
	ResetToOffset
	ResetShiftBy
	ResetToTime
	ResetFromFile
)

// ResetTarget is the target of an offset reset.
type ResetTarget struct {
	Kind resetKind
	N    int64 // offset, shift, or time in Unix milliseconds
}

// offsetBounds holds the offsets from which a partition's new offset is chosen. -1 means none.
type offsetBounds struct {
	current    int64 // committed
	start, end int64
	byTime     int64 // the first record at or after the time
	planned    int64 // from the file
}

// resolve returns the new offset, and a note for the user if it had to be adjusted.
func (t ResetTarget) resolve(b offsetBounds) (offset int64, note string, err error) {
	switch t.Kind {
	case ResetToEarliest:
		return b.start, "", nil
	case ResetToLatest:
		return b.end, "", nil
	case ResetToCurrent:
		if b.current < 0 {
			return b.end, "no committed offset; using the end offset", nil
		}
		return b.current, "", nil
	case ResetToTime:
		if b.byTime < 0 {
			return b.end, "no record at or after that time; using the end offset", nil
		}
		return b.byTime, "", nil
	case ResetShiftBy:
		if b.current < 0 {
			return 0, "", fmt.Errorf("no committed offset to shift")
		}
		return b.clamp(b.current + t.N)
	case ResetFromFile:
		return b.clamp(b.planned)
	}
	return b.clamp(t.N)
}

func (b offsetBounds) clamp(offset int64) (int64, string, error) {
	switch {
	case offset > b.end:
		return b.end, fmt.Sprintf("%d is after the end offset; using %d", offset, b.end), nil
	case offset < b.start:
		return b.start, fmt.Sprintf("%d is before the start offset; using %d", offset, b.start), nil
	}
	return offset, "", nil
}
