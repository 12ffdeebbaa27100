package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/client"
)

const (
	defaultBootstrap = "127.0.0.1:9092"
	bootstrapEnv     = "JOCKO_BOOTSTRAP"
	defaultTimeout   = 5 * time.Second
)

// connection holds the flags of a command that talks to a cluster, and opens its clients.
type connection struct {
	// comma separated host:port; empty: $JOCKO_BOOTSTRAP, then defaultBootstrap
	bootstrap string
	timeout   time.Duration  // for one request, dialling and retries included
	cmd       *cobra.Command // whose error stream tells of a wait; nil: nothing is said
}

func (c *connection) addFlags(cmd *cobra.Command) {
	c.cmd = cmd
	cmd.Flags().StringVar(&c.bootstrap, "bootstrap", "",
		"`host:port` of one or more brokers, comma separated (default $"+bootstrapEnv+" or "+
			defaultBootstrap+")")
	cmd.Flags().DurationVar(&c.timeout, "timeout", defaultTimeout, "how long a request may take")
	_ = cmd.RegisterFlagCompletionFunc("bootstrap", cobra.NoFileCompletions)
}

// addresses returns the bootstrap addresses in the order they are tried.
func (c *connection) addresses() []string {
	s := c.bootstrap
	if s == "" {
		s = os.Getenv(bootstrapEnv)
	}
	if s == "" {
		s = defaultBootstrap
	}
	var addrs []string
	for addr := range strings.SplitSeq(s, ",") {
		if addr = strings.TrimSpace(addr); addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// open returns a client of a cluster that has answered. The caller closes it.
func (c *connection) open(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	if c.timeout <= 0 {
		return nil, usagef("--timeout %v leaves no time for an answer", c.timeout)
	}
	o := client.Options{
		Seeds: c.addresses(), Timeout: c.timeout, Name: "jocko-cli", Version: kafkaVersion,
		OnSilence: c.saySilence,
	}
	cl, err := client.Open(ctx, o, opts...)
	var seeds *client.SeedError
	switch {
	case errors.As(err, &seeds):
		return nil, usagef("--bootstrap %w", err)
	case err != nil:
		return nil, err
	}
	return cl.Wire, nil
}

// saySilence tells a person who waits what for, and how to wait for something else.
func (c *connection) saySilence() {
	if c.cmd == nil {
		return
	}
	fmt.Fprintf(c.cmd.ErrOrStderr(), "jocko: no broker answers at %s yet, trying for %v in all; "+
		"--bootstrap host:port or $%s names another\n",
		strings.Join(c.addresses(), ", "), c.timeout, bootstrapEnv)
}

// sayLost tells a person who follows a topic why nothing comes.
func (c *connection) sayLost() {
	fmt.Fprintf(c.cmd.ErrOrStderr(), "jocko: no broker of %s answers any more, still trying\n",
		strings.Join(c.addresses(), ", "))
}

// admin runs f with an admin client, under one deadline for all that f does.
func (c *connection) admin(
	ctx context.Context,
	f func(context.Context, client.Client) error,
) error {
	cl, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	deadline, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	adm := client.Of(cl)
	adm.SetTimeoutMillis(c.timeoutMillis())
	err = client.PlainError(f(deadline, adm))
	if errors.Is(err, client.ErrNoController) {
		return fmt.Errorf("%w: %s", err, noMajority)
	}
	if err != nil && deadline.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("no answer within %v (see --timeout): %w", c.timeout, err)
	}
	return err
}

// timeoutMillis is the timeout as requests carry it.
func (c *connection) timeoutMillis() int32 { return int32(min(c.timeout.Milliseconds(), 1<<30)) }

// hints says what to do about an error code of the broker.
var hints = map[*kerr.Error]string{
	kerr.UnknownTopicOrPartition: "See what exists with `jocko topic list`, or create it with " +
		"`jocko topic create`.",
	kerr.TopicAlreadyExists: "Add --if-not-exists to accept that, or change it with " +
		"`jocko topic alter`.",
	kerr.InvalidReplicationFactor: "There must be at least as many live brokers as replicas: " +
		"see `jocko cluster describe`.",
	kerr.InvalidPartitions: "A topic has at least one partition, and never fewer than " +
		"before: see `jocko topic describe`.",
	kerr.MessageTooLarge: "Raise the topic's limit with `jocko config set topic NAME " +
		"max.message.bytes=BYTES`.",
	kerr.NotEnoughReplicas: "Fewer replicas are in sync than min.insync.replicas asks " +
		"for: see `jocko topic describe`.",
	kerr.LeaderNotAvailable: "A partition has no leader: see `jocko topic describe` and " +
		"`jocko cluster describe`.",
	kerr.UnsupportedVersion: "The cluster is too old, or too new, for this request.",
	kerr.OffsetOutOfRange: "See which offsets each partition has with `jocko partition " +
		"offsets TOPIC`; --partition reads one.",
	kerr.KafkaStorageError: "The broker's disk is full or has failed: see its log.",
	kerr.GroupIDNotFound:   "See what exists with `jocko group list`.",
	kerr.NonEmptyGroup: "Stop its members first: `jocko group describe GROUP` names " +
		"them.",
	kerr.GroupSubscribedToTopic:  "Its members still read that topic: stop them first.",
	kerr.TransactionalIDNotFound: "See what exists with `jocko txn list`.",
	kerr.InvalidConfig: "See the keys that exist with `jocko config describe TYPE " +
		"NAME --all`.",
}

// hintFor returns a next step to take after err, or nothing.
func hintFor(err error) string {
	var unreachable *client.UnreachableError
	if errors.As(err, &unreachable) {
		return "Start one with `jocko server`, or name another with --bootstrap host:port or $" +
			bootstrapEnv + "."
	}
	var code *kerr.Error
	if errors.As(err, &code) {
		return hints[code]
	}
	if client.IsTooOld(err) {
		return "This cluster doesn't offer that request."
	}
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return "That broker is down, or the cluster names an address for it that can't be " +
			"reached from here: see its advertised.listeners."
	}
	return ""
}
