//go:build !linux

package main

// growPipe does nothing, because this platform cannot resize pipes.
func growPipe(any) {}
