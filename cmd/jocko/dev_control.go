package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/hostcheck"
	"github.com/travisjeffery/jocko/internal/testing/fault"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
	"github.com/travisjeffery/jocko/internal/testing/presence"
	"github.com/travisjeffery/jocko/internal/tool/control"
)

// devReady is the line that jocko dev --control prints. See docs/reference/control-api.md.
type devReady struct {
	Version           string      `json:"version"`
	BootstrapServers  string      `json:"bootstrap_servers"`
	SchemaRegistryURL string      `json:"schema_registry_url,omitempty"`
	ConsoleURL        string      `json:"console_url,omitempty"`
	ControlURL        string      `json:"control_url"`
	Token             string      `json:"token"`
	CAFile            string      `json:"ca_file,omitempty"`
	Brokers           []devBroker `json:"brokers"`
}

type devBroker struct {
	ID                int    `json:"id"`
	Address           string `json:"address"`
	SchemaRegistryURL string `json:"schema_registry_url,omitempty"`
}

// stopReason is why a controlled cluster ends without a failure.
type stopReason string

func (r stopReason) Error() string { return string(r) }
func (r stopReason) Unwrap() error { return context.Canceled }

// runControlled runs a cluster for a test. It leaves the nodes running: their data is in memory, so the process can just exit.
func (d *devCommand) runControlled(ctx context.Context, in io.Reader, out, log io.Writer) (err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	// Ctrl-\ asks a JVM for a thread dump. The terminal sends that signal to the JVM's child processes too.
	signal.Ignore(syscall.SIGQUIT)
	go watchParent(ctx, os.Getppid(), stop)

	o := localcluster.Options{Pausable: true, HoldPorts: true, Faults: new(fault.Rules), Presence: new(presence.Tracker)}
	if o.Users, err = parseDevUsers(d.users); err != nil {
		return err
	}
	ready := devReady{Version: buildVersion().Version, Token: rand.Text()}
	if d.tls {
		o.Authority, ready.CAFile, err = createDevAuthority()
		defer os.Remove(ready.CAFile)
		if err != nil {
			return fmt.Errorf("creating the CA: %w", err)
		}
	}
	defaults := config.Map{config.AdminListener.Name: "127.0.0.1:0", config.SchemaRegistryListener.Name: cmp.Or(d.registry, "0")}
	if len(o.Users) > 0 {
		defaults[config.PlainSCRAMUsersEnable.Name] = "true" // an override may leave PLAIN as the only mechanism
	}
	c, err := d.newCluster(o, defaults, log, stop)
	if err != nil {
		return err
	}
	api := control.New(control.Options{
		Cluster: c.Cluster, Faults: o.Faults, Presence: o.Presence, Token: ready.Token, Logger: c.logger,
		Stop: func() { stop(stopReason("the test has stopped the cluster")) },
	})
	go func() {
		api.ServeLines(ctx, in, out)
		stop(stopReason("standard input is closed, which stops jocko dev --control; " +
			"start the command with a pipe as its standard input, and keep the pipe open"))
	}()
	stop(c.serveControl(ctx, api, ready, out))
	c.isMuted.Store(true) // so that the cause comes last
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return cause
	}
	fmt.Fprintf(log, "Stopped: %v.\n", context.Cause(ctx))
	return nil
}

// serveControl starts the cluster, prints its addresses, and serves api until ctx ends.
func (c *devCluster) serveControl(ctx context.Context, api *control.API, ready devReady, out io.Writer) error {
	if err := api.StartCluster(ctx); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	ready.ControlURL = "http://" + listener.Addr().String()
	ready.BootstrapServers = strings.Join(c.Addrs(), ",")
	ready.SchemaRegistryURL, err = c.forwardToAvailable(c.Brokers[0].SchemaRegistryURL(), findRegistryAddr)
	if err != nil {
		return err
	}
	if url := c.describeConsole(); strings.HasPrefix(url, "http") {
		if ready.ConsoleURL, err = c.forwardToAvailable(url, (*node.Node).AdminAddr); err != nil {
			return err
		}
		c.logger.Info("console started", "url", ready.ConsoleURL)
	}
	for _, b := range c.Brokers {
		ready.Brokers = append(ready.Brokers, devBroker{b.ID, b.Addr(), b.SchemaRegistryURL()})
	}
	if err := json.NewEncoder(out).Encode(ready); err != nil {
		return err
	}
	return http.Serve(listener, hostcheck.Rule{}.Guard(api))
}

// watchParent calls stop when the process gets another parent. Its standard input may stay open then, in a process that the
// parent has forked.
func watchParent(ctx context.Context, parent int, stop func(error)) {
	for os.Getppid() == parent {
		select {
		case <-ctx.Done():
			return
		case <-time.After(250 * time.Millisecond):
		}
	}
	stop(stopReason("the parent process has ended"))
}

func parseDevUsers(flags []string) (map[string]string, error) {
	users := make(map[string]string)
	for _, flag := range flags {
		name, password, _ := strings.Cut(flag, ":")
		if name == "" || password == "" || users[name] != "" {
			return nil, usagef("--user %s: want NAME:PASSWORD; neither part may be empty, and each name may be given only once", name)
		}
		users[name] = password
	}
	return users, nil
}

// createDevAuthority returns a new CA and a temporary file with its certificate, which the caller must remove.
func createDevAuthority() (_ *certs.Authority, path string, _ error) {
	ca, err := certs.NewAuthority("jocko dev CA", localcluster.CertificateValidity)
	if err != nil {
		return nil, "", err
	}
	file, err := os.CreateTemp("", "jocko-ca-*.pem")
	if err != nil {
		return nil, "", err
	}
	_, err = file.Write(ca.Certificate)
	return ca, file.Name(), errors.Join(err, file.Close())
}
