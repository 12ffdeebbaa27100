//go:build !linux

package main

import "net"

// lockHolder and portHolder always fail here: only Linux exposes this without an external program.

func lockHolder(string) (process, bool) { return process{}, false }

func portHolder(net.Addr) (process, bool) { return process{}, false }
