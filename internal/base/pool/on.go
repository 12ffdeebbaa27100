//go:build poison

package pool

// On reports whether released buffers are overwritten.
const On = true
