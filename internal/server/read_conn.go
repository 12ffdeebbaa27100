package server

// readConn reads from a connection that is not a socket, or on a system without readiness polling. The first read
// after an idle period goes into a small inline array, so idle connections hold no buffer here either.
func (in *input) readConn() (int, error) {
	if in.dst == nil && in.scratch == nil {
		n, err := in.c.nc.Read(in.first[:])
		if n > 0 {
			copy(in.buffer(), in.first[:n])
		}
		return n, err
	}
	in.c.reads.wait(in.c.srv.clock.now())
	return in.c.nc.Read(in.buffer())
}
