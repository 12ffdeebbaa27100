package server

// Stats holds metrics aggregated over all connections.
type Stats struct {
	Pending         int   // requests read but not yet responded to
	Queued          int   // pending requests queued behind an earlier response
	MemoryLimit     int64 // budget for in-flight requests, in bytes
	MemoryWaiting   int   // connections waiting for that budget
	Unauthenticated int   // connections that have not completed TLS and SASL
}

// Stats scans all connections, so that the request path needs no shared counters.
func (s *Server) Stats() Stats {
	out := Stats{MemoryLimit: s.memory.limit, MemoryWaiting: s.memory.countWaiting()}
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		out.Pending += int(c.pending.Load())
		out.Queued += c.queued()
		if c.unauthenticated.Load() {
			out.Unauthenticated++
		}
	}
	return out
}

// queued returns the number of requests waiting for the writer.
func (c *Conn) queued() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.queue) - c.head
}
