package console

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// A position is an offset, a shift or a time in a request, as another field of the request selects. It is text, because
// JavaScript would round a large number, and because a time may be a date.
type position string

// shift parses a number of offsets, which may be negative. The error has status 400.
func (p position) shift() (int64, error) {
	n, err := strconv.ParseInt(cmp.Or(string(p), "0"), 10, 64)
	if err != nil {
		return 0, invalidf("%s", client.ErrorText(err))
	}
	return n, nil
}

// offset is like shift, but rejects a negative number, which would have a special meaning for the broker.
func (p position) offset() (int64, error) {
	n, err := p.shift()
	if n < 0 {
		return 0, invalidf("the offset must not be negative")
	}
	return n, err
}

// time parses a time as the command line does, and returns Unix milliseconds. The error has status 400.
func (p position) time() (int64, error) {
	if strings.HasPrefix(string(p), "-") {
		return 0, invalidf("the time must not be negative")
	}
	millis, err := client.ParseTime(cmp.Or(string(p), "0"), time.Now())
	switch {
	case err != nil:
		return 0, invalidf("%v", err)
	case millis < 0: // such as "latest", which a request selects with its other field
		return 0, invalidf("%q is not a time", p)
	}
	return millis, nil
}
