package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// adminVariable is the variable of the key admin.listener.
const adminVariable = "JOCKO_ADMIN_LISTENER"

// newHealth asks a broker how it is, for supervisors that run a command: a container of the binary
// alone has no other client of HTTP.
func newHealth() *cobra.Command {
	var addr string
	var live bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Ask a broker whether it serves",
		Long: `Asks the admin endpoint of a broker for /readyz, or with --live for /healthz, and
prints the answer. Exit codes: 0 yes, 1 no or no answer, 2 wrong usage.

A broker is live as long as its process answers, also while it recovers its logs. It is ready while
it serves clients and has caught up after a restart. Restart a broker that isn't live. In a rolling
update, wait until a broker is ready before stopping the next one.`,
		Args: atMost(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			path := "/readyz"
			if live {
				path = "/healthz"
			}
			answer, err := askHealth(ctx, adminAddress(addr), path)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), answer)
			return err
		},
	}
	cmd.Flags().StringVar(&addr, "admin", "",
		"the broker's admin.listener, `host:port`; default $"+adminVariable+" or 127.0.0.1:8080")
	cmd.Flags().BoolVar(&live, "live", false, "whether the process answers, not whether it serves")
	cmd.Flags().DurationVar(&timeout, "timeout", 2*time.Second, "how long to wait for an answer")
	return cmd
}

// adminAddress completes an address as admin.listener has it: no host, or that of all interfaces,
// is this host's own.
func adminAddress(addr string) string {
	addr = cmp.Or(addr, os.Getenv(adminVariable), "127.0.0.1:8080")
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "localhost"
	}
	return net.JoinHostPort(host, port)
}

// maxHealthAnswer bounds what is read of an answer.
const maxHealthAnswer = 4 << 10

// askHealth returns the text of a good answer, and makes an error of any other.
func askHealth(ctx context.Context, addr, path string) (string, error) {
	rq, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, nil)
	if err != nil {
		return "", usagef("--admin %s is no address", addr)
	}
	rsp, err := http.DefaultClient.Do(rq)
	if errors.Is(err, context.DeadlineExceeded) {
		return "", fmt.Errorf("%s did not answer in time", addr)
	}
	if err != nil {
		return "", fmt.Errorf("%s does not answer: no broker has its admin.listener there", addr)
	}
	defer rsp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(rsp.Body, maxHealthAnswer))
	if err != nil {
		return "", err
	}
	text := strings.TrimSpace(string(body))
	if rsp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("not ready: %s", cmp.Or(text, rsp.Status))
	}
	return text, nil
}
