//go:build !unix

package server

func (in *input) read() (int, error) { return in.readConn() }

func (in *input) onReadable(uintptr) bool { return true }

const canReadAhead = false

func (t *tlsSession) readAhead() error { panic("BUG: read-ahead requires readiness polling") }

func (t *tlsSession) onReadable(uintptr) bool { return true }

func isHungUp(uintptr) bool { return false }
