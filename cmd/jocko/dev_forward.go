package main

import (
	"io"
	"net"
	"net/url"

	"github.com/travisjeffery/jocko/internal/node"
)

// forwardToAvailable returns one URL for a service that every broker offers, such as the schema registry or the console. With a
// broker's own URL, a test that kills a leader would lose the service in some runs. It serves until the process exits.
//
// firstURL is the service's URL on the first broker, or "" if the service is disabled. findAddr returns its host:port on any broker.
func (c *devCluster) forwardToAvailable(firstURL string, findAddr func(*node.Node) string) (string, error) {
	if firstURL == "" || len(c.Brokers) == 1 {
		return firstURL, nil
	}
	shared, err := url.Parse(firstURL)
	if err != nil {
		return "", err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	go func() {
		defer listener.Close()
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go c.forward(conn, findAddr)
		}
	}()
	shared.Host = listener.Addr().String()
	return shared.String(), nil
}

// forward connects a client to the first available broker. It copies bytes, so that broker handles TLS and the login.
func (c *devCluster) forward(conn net.Conn, findAddr func(*node.Node) string) {
	defer conn.Close()
	nodes, _ := c.AvailableNodes() // without a node, the client's connection is closed
	for _, n := range nodes {
		service, err := net.Dial("tcp", findAddr(n))
		if err != nil {
			continue
		}
		go func() {
			defer service.Close()
			_, _ = io.Copy(service, conn) // any error ends the connection
		}()
		_, _ = io.Copy(conn, service)
		return
	}
}

func findRegistryAddr(n *node.Node) string { return n.Report().SchemaRegistry.Addr }
