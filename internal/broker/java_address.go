package broker

import (
	"encoding/hex"
	"net"
	"strings"
)

// javaAddress formats an address as Java does, which is how Kafka reports and stores it: "/127.0.0.1",
// "/0:0:0:0:0:0:0:1".
func javaAddress(a net.Addr) string {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return "/" + a.String() // in-memory connection in tests
	}
	ip := tcp.AddrPort().Addr().Unmap()
	if ip.Is4() {
		return "/" + ip.String()
	}
	raw := ip.As16()
	parts := make([]string, 8)
	for i := range parts {
		parts[i] = strings.TrimLeft(hex.EncodeToString(raw[2*i:2*i+2]), "0")
		if parts[i] == "" {
			parts[i] = "0"
		}
	}
	return "/" + strings.Join(parts, ":")
}
