package timing

import (
	"bytes"
	"runtime"
)

// IsVirtual reports whether the calling goroutine runs in a testing/synctest bubble. It formats a stack trace, so it
// must stay off the hot path.
func IsVirtual() bool {
	// The runtime has no API for this, but the trace begins like "goroutine 7 [running, synctest bubble 1]:".
	var trace [256]byte
	header, _, _ := bytes.Cut(trace[:runtime.Stack(trace[:], false)], []byte("\n"))
	return bytes.Contains(header, []byte(", synctest bubble "))
}
