package server

// readConn reads from a TLS connection or one that is not a socket, or on a system without readiness polling. The first
// read after an idle period goes into a small inline array, so idle connections hold no buffer here either.
func (in *input) readConn() (int, error) {
	nc := in.c.nc
	if in.c.tls != nil {
		nc = in.c.tls.conn
	}
	if in.dst == nil && in.scratch == nil {
		n, err := nc.Read(in.first[:])
		if n > 0 {
			copy(in.buffer(), in.first[:n])
		}
		return n, err
	}
	in.c.reads.wait(in.c.srv.clock.now())
	return nc.Read(in.buffer())
}
