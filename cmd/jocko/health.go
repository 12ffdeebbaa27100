package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/node"
)

// adminListenerEnv is the environment variable for admin.listener.
const adminListenerEnv = "JOCKO_ADMIN_LISTENER"

// newHealth returns the health command, for exec probes in containers that have no other HTTP client.
func newHealth() *cobra.Command {
	var addr string
	var live bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether a broker is ready",
		Long: `Request /readyz, or /healthz with --live, from a broker's admin endpoint and print
the response. Exit codes: 0 healthy, 1 unhealthy or no response, 2 usage error.

A broker is live as long as its process responds, including during log recovery. It is ready when
it serves clients and has caught up after a restart. Restart a broker that is not live. In a
rolling update, wait until a broker is ready before stopping the next one.

If the endpoint uses TLS, so does this command, without verifying the certificate. Health checks
need no credentials.`,
		Example: `  jocko health
  jocko health --live --admin kafka-1:9680`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			path := "/readyz"
			if live {
				path = "/healthz"
			}
			status, err := probeHealth(ctx, adminAddress(addr), path)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), status)
			return err
		},
	}
	cmd.Flags().StringVar(&addr, "admin", "",
		"the broker's admin.listener, `host:port`; default $"+adminListenerEnv+" or 127.0.0.1:9680")
	cmd.Flags().BoolVar(&live, "live", false, "check liveness instead of readiness")
	cmd.Flags().DurationVar(&timeout, "timeout", 2*time.Second, "how long to wait for a response")
	return cmd
}

// adminAddress resolves an admin.listener value to an address to dial. An empty or wildcard host becomes localhost.
func adminAddress(addr string) string {
	if addr == "" && isInImage() {
		moved, _ := os.ReadFile(node.AdminAddressFile) // it usually does not exist
		addr = string(moved)
	}
	addr = cmp.Or(addr, os.Getenv(adminListenerEnv), "127.0.0.1:9680")
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "localhost"
	}
	return net.JoinHostPort(host, port)
}

// maxHealthResponse limits the bytes read from a response body.
const maxHealthResponse = 4 << 10

// probeHealth returns the body of a 200 response. Any other status is an error.
func probeHealth(ctx context.Context, addr, path string) (string, error) {
	status, err := probeURL(ctx, "http", addr, path)
	if errors.Is(err, errRequiresTLS) {
		return probeURL(ctx, "https", addr, path)
	}
	return status, err
}

var errRequiresTLS = errors.New("the admin endpoint requires TLS")

func probeURL(ctx context.Context, scheme, addr, path string) (string, error) {
	rq, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+addr+path, nil)
	if err != nil {
		return "", usagef("--admin %s: invalid address", addr)
	}
	// Like a Kubernetes probe, this does not verify the certificate: it sends no secret, and usually connects to an
	// address that the certificate does not name.
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.DisableKeepAlives = &tls.Config{InsecureSkipVerify: true}, true
	if dial, ok := ctx.Value(dialerKey{}).(dialFunc); ok {
		transport.DialContext = dial
	}
	rsp, err := transport.RoundTrip(rq)
	if errors.Is(err, context.DeadlineExceeded) {
		return "", fmt.Errorf("timed out waiting for %s", addr)
	}
	if err != nil {
		return "", fmt.Errorf("cannot connect to %s: no broker has its admin.listener there", addr)
	}
	defer rsp.Body.Close()
	if rsp.StatusCode == http.StatusBadRequest && scheme == "http" { // before the body: the server resets the connection
		return "", errRequiresTLS
	}
	body, err := io.ReadAll(io.LimitReader(rsp.Body, maxHealthResponse))
	if err != nil {
		return "", err
	}
	text := strings.TrimSpace(string(body))
	if rsp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("not ready: %s", cmp.Or(text, rsp.Status))
	}
	return text, nil
}
