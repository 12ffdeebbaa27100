package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	defaultBootstrap = "127.0.0.1:9092"
	bootstrapEnv     = "JOCKO_BOOTSTRAP"
	defaultTimeout   = 5 * time.Second
)

// connection holds the connection flags of a command and opens its clients.
type connection struct {
	// bootstrap is a comma-separated list of host:port. See newConnectionHelp for its default.
	bootstrap     string
	timeout       time.Duration  // per request, including dialing and retries
	cmd           *cobra.Command // its stderr receives warnings; nil disables them
	security      securityFlags
	properties    config.Map          // the resolved client properties; nil before the first call of options
	rawProperties config.Map          // of the file or profile, with their references to config providers
	profile       string              // the saved profile that the properties are from; "" if there is none
	logins        clientconfig.Logins // so that the command's clients share one token or ticket
	watch         watchState

	warned []string // by warnOnce
}

// propertiesError reports client properties that cannot be read or used.
type propertiesError struct{ err error }

func (e *propertiesError) Error() string { return e.err.Error() }
func (e *propertiesError) Unwrap() error { return e.err }

func (c *connection) addFlags(cmd *cobra.Command) {
	c.cmd = cmd
	cmd.Flags().StringVarP(&c.bootstrap, "bootstrap", "b", "",
		"`host:port` of one or more brokers, comma separated (default $"+bootstrapEnv+" or "+
			defaultBootstrap+")")
	addFlagAliases(cmd, "bootstrap", "bootstrap-server", "brokers")
	cmd.Flags().DurationVar(&c.timeout, "timeout", defaultTimeout, "request timeout")
	_ = cmd.RegisterFlagCompletionFunc("bootstrap", cobra.NoFileCompletions)
	c.security.addFlags(cmd)
}

// forCompletion returns a connection with the same flags that fails quickly and never prompts or warns.
func (c *connection) forCompletion() *connection {
	return &connection{bootstrap: c.bootstrap, security: c.security, timeout: completionTimeout}
}

// options returns the TLS and SASL options. The first call loads the properties, and may prompt for a password.
func (c *connection) options() ([]kgo.Opt, error) {
	if c.properties == nil {
		p, err := c.loadProperties()
		if c.cmd != nil {
			c.cmd.SetContext(context.WithValue(c.cmd.Context(), profileKey{}, c.profile))
		}
		if err != nil {
			return nil, &propertiesError{err}
		}
		if ignored := clientconfig.IgnoredProperties(p); len(ignored) > 0 && c.cmd != nil {
			fmt.Fprintf(c.cmd.ErrOrStderr(), "Warning: ignoring client properties: %s\n", strings.Join(ignored, ", "))
		}
		c.properties = p
	}
	opts, err := c.logins.ConnectionOptions(c.properties, c.timeout, c.warnOnce)
	if err != nil {
		return nil, &propertiesError{err}
	}
	return opts, nil
}

// warnOnce prints a warning unless it has done so before, because a command may connect several times.
func (c *connection) warnOnce(note string) {
	if c.cmd != nil && !slices.Contains(c.warned, note) {
		c.warned = append(c.warned, note)
		printWarnings(c.cmd)(note)
	}
}

func printWarnings(cmd *cobra.Command) certs.Warn {
	return func(note string) { fmt.Fprintln(cmd.ErrOrStderr(), "Warning:", note) }
}

// addresses returns the bootstrap addresses in the order they are tried.
func (c *connection) addresses() []string {
	return splitAddresses(c.properties[clientconfig.BootstrapServers])
}

func splitAddresses(s string) []string {
	var addrs []string
	for addr := range strings.SplitSeq(s, ",") {
		if addr = strings.TrimSpace(addr); addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// dialerKey is the context key of a dialFunc that replaces the network, so that commands can run in a simulation.
type dialerKey struct{}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// open connects to the cluster and returns a client once a broker responds. The caller closes it.
func (c *connection) open(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	if c.timeout <= 0 {
		return nil, usagef("--timeout %v: must be positive", c.timeout)
	}
	security, err := c.options()
	if err != nil {
		return nil, err
	}
	addresses, err := clientconfig.ResolveBootstrap(ctx, c.properties, c.addresses())
	if err != nil {
		return nil, &propertiesError{err}
	}
	o := client.Options{
		Seeds: addresses, Timeout: c.timeout, Name: "jocko-cli", Version: kafkaVersion,
		OnNoResponse: c.warnNoResponse,
	}
	if dial, ok := ctx.Value(dialerKey{}).(dialFunc); ok {
		security = append(security, kgo.Dialer(dial))
	}
	cl, err := client.Open(ctx, o, append(security, opts...)...)
	var seeds *client.SeedError
	switch {
	case errors.As(err, &seeds):
		return nil, usagef("--bootstrap %w", err)
	case err != nil:
		return nil, err
	}
	return cl.Wire, nil
}

// warnNoResponse tells the user that no broker has responded yet and how to select another.
func (c *connection) warnNoResponse() {
	if c.cmd == nil || c.watch.enabled || selectsJSON(c.cmd) {
		return
	}
	fmt.Fprintf(c.cmd.ErrOrStderr(), "jocko: no response from %s yet, retrying for up to %v; use --bootstrap "+
		"host:port or $%s to select another broker\n",
		c.describeAddresses(), c.timeout, bootstrapEnv)
}

// describeAddresses returns the bootstrap addresses for a message, with the saved profile if one is in use.
func (c *connection) describeAddresses() string {
	text := strings.Join(c.addresses(), ", ")
	if c.profile != "" {
		text += " (profile " + c.profile + ")"
	}
	return text
}

// warnConnectionLost tells a user who is following a topic that the brokers stopped responding.
func (c *connection) warnConnectionLost() {
	fmt.Fprintf(c.cmd.ErrOrStderr(), "jocko: lost connection to all brokers of %s, still retrying\n", c.describeAddresses())
}

// admin runs f with an admin client. --timeout bounds each of its requests, and all of its retries together.
func (c *connection) admin(
	ctx context.Context,
	f func(context.Context, client.Client) error,
) error {
	if c.watch.enabled {
		return c.callOnWatchClient(ctx, f)
	}
	cl, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	return c.call(ctx, cl, f)
}

// call is like admin for a client that is already open.
func (c *connection) call(ctx context.Context, cl *kgo.Client, f func(context.Context, client.Client) error) error {
	adm := client.Wrap(cl)
	deadline, cancel := adm.WithRequestTimeout(ctx, c.timeout)
	defer cancel()
	adm.SetTimeoutMillis(c.timeoutMillis())
	err := client.FlattenShardErrors(f(deadline, adm))
	if errors.Is(err, client.ErrNoController) {
		return fmt.Errorf("%w: %s", err, client.NoMajority)
	}
	if err != nil && deadline.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("timed out after %v (see --timeout): %w", c.timeout, err)
	}
	return err
}

// timeoutMillis returns the value for the timeout field of requests.
func (c *connection) timeoutMillis() int32 { return int32(min(c.timeout.Milliseconds(), 1<<30)) }

const missingACLHint = "The broker's audit log names the missing ACL. An administrator can use `jocko acl check`."

// hints maps broker error codes to suggested next steps.
var hints = map[*kerr.Error]string{
	kerr.UnknownTopicOrPartition: "List topics with `jocko topic list`, or create it with `jocko topic create`.",
	kerr.TopicAlreadyExists:      "Add --if-not-exists to ignore this, or change the topic with `jocko topic alter`.",
	kerr.InvalidReplicationFactor: "There must be at least as many live brokers as replicas: " +
		"see `jocko cluster describe`.",
	kerr.InvalidPartitions: "The partition count must be at least 1 and cannot decrease: see `jocko topic describe`.",
	kerr.MessageTooLarge: "Raise the topic's limit with `jocko config set topic NAME " +
		"max.message.bytes=BYTES`.",
	kerr.InvalidRecord:      "A compacted topic accepts only records with a key: see `jocko topic describe`.",
	kerr.InvalidTimestamp:   "The topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms limit timestamps.",
	kerr.NotEnoughReplicas:  "The ISR is smaller than min.insync.replicas: see `jocko topic describe`.",
	kerr.LeaderNotAvailable: "See `jocko partition list --offline` and `jocko broker list`.",
	kerr.CoordinatorNotAvailable: "A partition of __consumer_offsets or __transaction_state is offline, or cannot be created: " +
		"see `jocko doctor`.",
	kerr.UnsupportedVersion: "The cluster is too old, or too new, for this request.",
	kerr.OffsetOutOfRange: "List each partition's offsets with `jocko partition offsets TOPIC`; --partition reads a " +
		"single partition.",
	kerr.KafkaStorageError: "The broker's disk is full or has failed, or tiered storage is unreadable: see `jocko doctor`. With the broker config " +
		"log.retention.disk.usage.percent=85, new records displace the oldest ones on a full disk.",
	kerr.GroupIDNotFound:                    "List groups with `jocko group list`.",
	kerr.NonEmptyGroup:                      "Stop the group's members first: `jocko group describe GROUP` lists them.",
	kerr.GroupSubscribedToTopic:             "The group's members are still subscribed to that topic: stop them first.",
	kerr.TransactionalIDNotFound:            "List transactional IDs with `jocko txn list`.",
	kerr.SaslAuthenticationFailed:           "Check the user, password and mechanism: see `jocko help connection`. The reason is in the audit log of the broker that rejected the login.",
	kerr.UnsupportedSaslMechanism:           "The listener's sasl.enabled.mechanisms does not include it: choose another with --sasl-mechanism.",
	kerr.IllegalSaslState:                   "The listener does not use SASL: connect without a user.",
	kerr.SecurityDisabled:                   "Set authorizer.class.name on the brokers to use ACLs.",
	kerr.TopicAuthorizationFailed:           missingACLHint,
	kerr.GroupAuthorizationFailed:           missingACLHint,
	kerr.ClusterAuthorizationFailed:         missingACLHint,
	kerr.TransactionalIDAuthorizationFailed: missingACLHint,
	kerr.InvalidConfig:                      "List valid keys with `jocko config describe TYPE NAME --all`.",
}

// hintFor returns a suggested next step for err, or "".
func hintFor(err error) string {
	if bucket.IsRequestError(err) { // The hints for network and TLS errors are about brokers.
		return ""
	}
	if errors.Is(err, client.ErrNoRegistry) {
		return "Enable it with `jocko server --schema-registry` or the broker config schema.registry.listener, or name an " +
			"external one with --schema-registry URL."
	}
	var unreachable *client.UnreachableError
	if errors.As(err, &unreachable) && unreachable.ProtocolMismatch() || errors.As(err, new(*kgo.ErrFirstReadEOF)) {
		return "For TLS and SASL settings, see `jocko help connection`."
	}
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return "Give the CA's certificate with --tls-ca, and connect to a host name that the broker's certificate lists."
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return "The listener may require a client certificate that it trusts: see --tls-cert in `jocko help connection`."
	}
	if unreachable != nil {
		return "Start a broker with `jocko server`, or select another with --bootstrap host:port or $" +
			bootstrapEnv + "."
	}
	var code *kerr.Error
	if errors.As(err, &code) {
		return hints[code]
	}
	if client.IsUnsupported(err) {
		return "This cluster does not support that request."
	}
	var op *net.OpError
	isHTTPRequest := errors.As(err, new(*url.Error))
	if errors.As(err, &op) && op.Op == "dial" && !isHTTPRequest {
		return "That broker is down, or its advertised address is unreachable from this host: check its advertised.listeners."
	}
	return ""
}
