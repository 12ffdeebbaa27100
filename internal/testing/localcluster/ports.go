package localcluster

import (
	"sync"

	"github.com/travisjeffery/jocko/internal/server"
)

// heldPorts keeps the system from giving the ports of a stopped broker to another test's. They still refuse connections.
type heldPorts struct {
	sockets sync.Map // server.Socket by host:port
}

func (h *heldPorts) hold(addr string) {
	if socket, err := server.Bind(addr); err == nil { // otherwise the next start reports who has the port
		h.sockets.Store(addr, socket)
	}
}

func (h *heldPorts) release(addr string) {
	if socket, isHeld := h.sockets.LoadAndDelete(addr); isHeld {
		socket.(server.Socket).Close()
	}
}
