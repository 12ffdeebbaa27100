// Package client connects to Jocko or any other Kafka cluster, and holds the admin operations of the command line
// and of other external tools. Package records produces and consumes.
//
// The main type is Client, a connection to a cluster that has responded at least once. The functions of this package
// do not print, read flags or cache cluster state between calls. A returned error means that the whole call failed,
// unless it is an *Incomplete, which comes with the part of the result that the available brokers hold. Per-item errors
// are reported with each item. A request fails if no broker responds before ctx is done or the client's
// timeout expires. An error code of a broker is returned as a *kerr.Error, which may be wrapped.
package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/security/renewal"
)

// Options configures the connection to a cluster.
type Options struct {
	Seeds   []string      // host:port of one or more brokers, in the order they are tried
	Timeout time.Duration // per request, including dialing and retries
	Name    string        // client ID and software name; admin operations need one that begins with "jocko"
	Version string        // software version
	// OnNoResponse, if not nil, is called once if no broker responds within NoResponseDelay.
	OnNoResponse func()
}

// NoResponseDelay is how long brokers may be unresponsive before the user is warned.
const NoResponseDelay = time.Second

// softwareName is the client software name sent to brokers.
const softwareName = "jocko-cli"

// KafkaRelease is the Apache Kafka release that internal/protocol describes.
const KafkaRelease = "4.4"

// retryBackoff is the delay between connection attempts.
const retryBackoff = 100 * time.Millisecond

// Client is a connection to a cluster. It embeds a kadm client; Wire is the underlying client, for requests that
// kadm does not support.
type Client struct {
	*kadm.Client
	Wire *kgo.Client

	liveness    *liveness
	groupMemory int // see WithGroupMemory
}

// Open returns a client once a broker responds. The caller must close it. Because a broker may still be starting,
// Open retries until the timeout and then returns an *UnreachableError. It returns a *SeedError if the options are
// invalid.
func Open(ctx context.Context, o Options, extra ...kgo.Opt) (Client, error) {
	responses := new(responseHook)
	if warn := o.OnNoResponse; warn != nil {
		o.OnNoResponse = func() {
			if !responses.hasAny.Load() { // Otherwise the client may be waiting for an identity provider.
				warn()
			}
		}
	}
	trips := new(roundTrips)
	wire, err := kgo.NewClient(append([]kgo.Opt{
		kgo.WithHooks(responses, trips),
		kgo.WithContext(context.WithValue(context.Background(), roundTripsKey{}, trips)),
		kgo.MaxVersions(envelope.Versions()),
		kgo.SeedBrokers(o.Seeds...),
		kgo.ClientID(o.Name),
		kgo.SoftwareNameAndVersion(o.Name, o.Version),
		clientconfig.WithDialer((&net.Dialer{Timeout: o.Timeout}).DialContext),
		kgo.RetryTimeout(o.Timeout),
		kgo.RequestTimeoutOverhead(max(o.Timeout, 100*time.Millisecond)),
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.DisableClientMetrics(),
		// kgo takes a connection that closes before its first response for a TLS or SASL mismatch, and gives up. awaitBroker
		// detects those, so afterwards the broker has probably crashed, and another one can serve the request.
		kgo.AlwaysRetryEOF(),
	}, extra...)...)
	if err != nil {
		return Client{}, &SeedError{o.Seeds, err}
	}
	if err := o.awaitBroker(ctx, wire); err != nil {
		wire.Close()
		return Client{}, err
	}
	c := Wrap(wire)
	c.SetTimeoutMillis(o.TimeoutMillis())
	return c, nil
}

// responseHook records whether a broker has responded to a client.
type responseHook struct{ hasAny atomic.Bool }

// OnBrokerRead implements kgo.HookBrokerRead.
func (h *responseHook) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	if err == nil {
		h.hasAny.Store(true)
	}
}

// Wrap returns a Client that uses an existing franz-go client. For admin operations, that must come from Open or have the options
// of envelope.Enable.
func Wrap(wire *kgo.Client) Client {
	return Client{Client: kadm.NewClient(wire), Wire: wire, liveness: new(liveness)}
}

// Timeout returns how long the client retries a request.
func (c Client) Timeout() time.Duration {
	return c.Wire.OptValue(kgo.RetryTimeoutFn).(func(int16) time.Duration)(int16(kmsg.Metadata))
}

// ListBrokers returns the live brokers, sorted by ID. It replaces kadm's method, which requests the metadata of every
// topic. kadm's BrokerMetadata would only return a cached list. It fails only if no broker responds.
func (c Client) ListBrokers(ctx context.Context) (brokers kadm.BrokerDetails, err error) {
	resp, err := requestBrokerMetadata(ctx, c)
	if err != nil {
		return nil, err
	}
	return convertBrokers(resp), nil
}

// TimeoutMillis returns the value for the timeout field of requests.
func (o *Options) TimeoutMillis() int32 { return int32(min(o.Timeout.Milliseconds(), 1<<30)) }

// awaitBroker pings the cluster until a broker responds or the timeout expires.
func (o *Options) awaitBroker(ctx context.Context, wire *kgo.Client) error {
	attemptCtx, cancel := Wrap(wire).WithRequestTimeout(ctx, o.Timeout)
	defer cancel()
	defer o.WatchNoResponse()()
	if len(o.Seeds) > 1 {
		preferResponsiveSeed(attemptCtx, wire, o.Seeds)
		// Ping tries every seed and returns the last error, so a seed that is down would hide a wrong password.
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{}
		if _, err := req.RequestWith(attemptCtx, wire.SeedBrokers()[0]); isLoginRejected(err) {
			return err
		}
	}
	last := error(context.DeadlineExceeded)
	for {
		err := wire.Ping(attemptCtx)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case IsRejected(err):
			return err
		case isMissingCredential(err), attemptCtx.Err() == nil && !isTimeout(err):
			// A dial that starts near the deadline may time out before the context reports that it has expired.
			last = err // Keep the underlying cause rather than the deadline error.
		}
		if attemptCtx.Err() != nil && isMissingCredential(last) {
			return last // the broker has responded
		}
		if attemptCtx.Err() != nil || closedByPeer(err) || isNotKafka(err) {
			return &UnreachableError{o.Seeds, o.Timeout, last}
		}
		select {
		case <-time.After(retryBackoff):
		case <-attemptCtx.Done():
		}
	}
}

// WatchNoResponse calls OnNoResponse after NoResponseDelay unless stop is called first. stop waits for a running
// callback to return.
func (o *Options) WatchNoResponse() (stop func()) {
	if o.OnNoResponse == nil || o.Timeout <= NoResponseDelay {
		return func() {}
	}
	done := make(chan struct{})
	timer := time.AfterFunc(NoResponseDelay, func() {
		defer close(done)
		o.OnNoResponse()
	})
	return func() {
		if !timer.Stop() {
			<-done
		}
	}
}

// SeedError reports invalid seed broker addresses.
type SeedError struct {
	Seeds []string
	Err   error
}

func (e *SeedError) Error() string { return strings.Join(e.Seeds, ",") + ": " + e.Err.Error() }
func (e *SeedError) Unwrap() error { return e.Err }

// UnreachableError reports that no seed broker responded.
type UnreachableError struct {
	Seeds   []string
	Timeout time.Duration
	Err     error // from the last attempt
}

func (e *UnreachableError) Unwrap() error { return e.Err }

func (e *UnreachableError) Error() string {
	at := strings.Join(e.Seeds, ", ")
	noResponse := fmt.Sprintf("no broker responded at %s within %v", at, e.Timeout)
	var dns *net.DNSError
	switch {
	case errors.Is(e.Err, syscall.ECONNREFUSED):
		return noResponse + ": is it running, and has it finished starting?"
	case errors.As(e.Err, &dns):
		return fmt.Sprintf("%s: cannot resolve host name %s", noResponse, dns.Name)
	case isTimeout(e.Err):
		return noResponse + ": is it a Kafka port?"
	case isNotKafka(e.Err):
		return at + " did not send a Kafka response: " + CheckProtocol
	case closedByPeer(e.Err):
		return at + " closed the connection: " + CheckProtocol
	}
	return noResponse + ": " + ErrorText(e.Err)
}

// CheckProtocol is the advice for a connection that the peer closed or did not understand.
const CheckProtocol = "check that it is a Kafka listener, and whether it requires TLS or SASL"

// ProtocolMismatch reports whether the peer accepted the connection but did not respond as a Kafka listener with the
// client's security protocol.
func (e *UnreachableError) ProtocolMismatch() bool { return closedByPeer(e.Err) || isNotKafka(e.Err) }

// IsConnectionError reports whether err means that a broker could not be reached, closed the connection, or rejected the
// TLS handshake or the login, or that there was no credential for the login.
func IsConnectionError(err error) bool {
	return errors.As(err, new(*UnreachableError)) || errors.As(err, new(*net.OpError)) || closedByPeer(err) || IsRejected(err) ||
		isMissingCredential(err)
}

// isMissingCredential reports whether a token endpoint or a KDC has supplied nothing to log in with.
func isMissingCredential(err error) bool { return errors.As(err, new(*renewal.Error)) }

// isTimeout reports whether a deadline of a context or of a connection has expired.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}

// IsRejected reports whether the TLS handshake or the SASL login failed. Retrying does not help.
func IsRejected(err error) bool {
	var op *net.OpError
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, &op) && op.Op == "remote error" ||
		isLoginRejected(err)
}

func isLoginRejected(err error) bool {
	if failure, ok := errors.AsType[*renewal.Error](err); ok {
		return failure.IsRefusal
	}
	return errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism) ||
		errors.Is(err, kerr.IllegalSaslState)
}

// isNotKafka reports whether the peer responded in another protocol, such as HTTP, whose first bytes are not a valid
// size. kgo does not export this error.
func isNotKafka(err error) bool {
	return errors.As(err, new(tls.RecordHeaderError)) || err != nil && strings.Contains(err.Error(), "response size")
}

// closedByPeer reports whether the peer accepted the connection and then closed it. Retrying does not help.
func closedByPeer(err error) bool {
	var first *kgo.ErrFirstReadEOF
	return errors.As(err, &first) || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}
