//go:build !linux

package server

import "net"

// Bind checks that the TCP address addr (host:port) is available. It does not reserve it: macOS and the BSDs drop
// connection attempts to a bound socket that is not listening, instead of refusing them. It fails like net.Listen.
func Bind(addr string) (Socket, error) { return Probe(net.Listen, addr) }
