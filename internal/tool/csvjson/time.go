package csvjson

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	secondsPerDay = 24 * 60 * 60
	// maxDays is in the year 9999. A larger number is more likely a date without its hyphens.
	maxDays = 2_932_896
)

// appendTime appends the number for a cell of a Date or a Time. The cell has that number, or is in ISO 8601's form.
func appendTime(dst []byte, t Type, cell string) ([]byte, error) {
	if n, err := strconv.ParseInt(cell, 10, 64); err == nil && (t.Kind == Time || n <= maxDays) {
		return strconv.AppendInt(dst, n, 10), nil
	}
	if t.Kind == Date {
		day, err := time.Parse(time.DateOnly, cell)
		if err != nil {
			return nil, fmt.Errorf("want a date like 2027-01-31, not %.100q", cell)
		}
		return strconv.AppendInt(dst, day.Unix()/secondsPerDay, 10), nil
	}
	at, err := time.Parse(time.RFC3339, strings.Replace(cell, " ", "T", 1))
	if err != nil {
		return nil, fmt.Errorf("want a time with its zone, like 2027-01-31T09:30:00Z, not %.100q", cell)
	}
	return strconv.AppendInt(dst, at.Unix()*int64(time.Second/t.Unit)+int64(at.Nanosecond())/int64(t.Unit), 10), nil
}
