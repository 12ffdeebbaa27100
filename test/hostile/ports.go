package hostile

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"slices"
	"strings"
	"time"
)

// The beginnings of large messages for each kind of port. None is ever completed, so a listener has to buffer it.
var (
	IncompleteRequest = append(binary.BigEndian.AppendUint32(nil, 500<<10), bytes.Repeat([]byte{1}, 400<<10)...)
	IncompleteTLS     = slices.Concat([]byte{22, 3, 1, 0, 4, 1, 0, 255, 255}, bytes.Repeat([]byte{22, 3, 1, 0, 1, 1}, 12<<10))
	IncompleteGossip  = append(binary.BigEndian.AppendUint32([]byte{10}, 1<<20), bytes.Repeat([]byte{1}, 400<<10)...)
	IncompleteHTTP    = []byte("GET /metrics HTTP/1.1\r\nPadding: " + strings.Repeat("a", 31<<10))
)

const (
	// floodConnections is how many connections a flood keeps open. It exceeds the limit of every port.
	floodConnections = 2500
	floodInterval    = 4 * time.Millisecond
	// floodSenders is the proportion of connections that send a message: one in this many. The others stay idle.
	floodSenders = 10
)

// FloodPort opens up to 250 connections per second until ctx ends, and never authenticates. Some of them send message.
// It closes its connections, and returns how many it opened.
func FloodPort(ctx context.Context, dial func() (net.Conn, error), message []byte) (opened int) {
	var conns [floodConnections]net.Conn
	defer func() {
		for _, conn := range conns {
			reset(conn)
		}
	}()
	tick := time.NewTicker(floodInterval)
	defer tick.Stop()
	for ; ctx.Err() == nil; <-tick.C {
		conn, err := dial()
		if err != nil {
			continue
		}
		slot := &conns[opened%len(conns)]
		reset(*slot)
		*slot = conn
		if opened%floodSenders == 0 {
			go conn.Write(message) // ends when either side closes the connection
		}
		opened++
	}
	return opened
}

// reset closes a connection, if there is one, and discards what its peer has not read.
func reset(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails only if the connection is closed
	}
	if conn != nil {
		conn.Close()
	}
}
