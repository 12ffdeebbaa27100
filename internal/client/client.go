// Package client asks things of a Kafka cluster: of Jocko, or of any other Kafka. It is what the
// command line, and whatever else looks at a cluster from outside, know about the protocol.
//
// The main type is Client, a connection to a cluster that has answered once. Its functions take
// values and return values: they print nothing, read no flag, and keep nothing of the cluster
// between two calls, so an answer is as old as its call. An error of a function means that nothing
// is known; what is wrong with one item of many stands beside that item.
package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Options say which cluster to connect to, and how.
type Options struct {
	Seeds   []string      // host:port of one or more brokers, in the order they are tried
	Timeout time.Duration // for one request, dialling and retries included
	Name    string        // the client id, and the name of the software
	Version string        // of the software
	// called once when no broker has answered for Silence; nil: not called
	OnSilence func()
}

// Silence is how long brokers may take to answer before somebody who waits is told.
const Silence = time.Second

// softwareName is what a broker is told of who asks.
const softwareName = "jocko-cli"

// KafkaRelease is the Apache Kafka release that internal/protocol describes.
const KafkaRelease = "4.4"

// retryPause is the time between two attempts to reach a broker.
const retryPause = 100 * time.Millisecond

// Client is a connection to a cluster: kadm's client, and the one below it for requests that kadm
// doesn't make.
type Client struct {
	*kadm.Client
	Wire *kgo.Client
}

// Open returns a client of a cluster that has answered. The caller closes it. It tries again until
// the timeout is over: a broker may be starting. After that it returns an *UnreachableError. A
// *SeedError means that the options are wrong.
func Open(ctx context.Context, o Options, more ...kgo.Opt) (Client, error) {
	wire, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(o.Seeds...),
		kgo.ClientID(o.Name),
		kgo.SoftwareNameAndVersion(o.Name, o.Version),
		kgo.DialTimeout(o.Timeout),
		kgo.RetryTimeout(o.Timeout),
		kgo.RequestTimeoutOverhead(max(o.Timeout, 100*time.Millisecond)),
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.DisableClientMetrics(),
	}, more...)...)
	if err != nil {
		return Client{}, &SeedError{o.Seeds, err}
	}
	if err := o.await(ctx, wire); err != nil {
		wire.Close()
		return Client{}, err
	}
	c := Of(wire)
	c.SetTimeoutMillis(o.TimeoutMillis())
	return c, nil
}

// Of returns the Client of a client of franz-go.
func Of(wire *kgo.Client) Client { return Client{kadm.NewClient(wire), wire} }

// TimeoutMillis is the timeout as requests carry it.
func (o *Options) TimeoutMillis() int32 { return int32(min(o.Timeout.Milliseconds(), 1<<30)) }

// await returns when a broker has answered.
func (o *Options) await(ctx context.Context, wire *kgo.Client) error {
	trying, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	defer o.watchSilence()()
	last := error(context.DeadlineExceeded)
	for {
		err := wire.Ping(trying)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case trying.Err() == nil:
			last = err // not the end of the attempt, but why it had to go on
		}
		if trying.Err() != nil || hungUp(err) || isForeign(err) {
			return &UnreachableError{o.Seeds, o.Timeout, last}
		}
		select {
		case <-time.After(retryPause):
		case <-trying.Done():
		}
	}
}

// watchSilence calls OnSilence after Silence, unless stop is called before. When stop returns it
// isn't running.
func (o *Options) watchSilence() (stop func()) {
	if o.OnSilence == nil || o.Timeout <= Silence {
		return func() {}
	}
	said := make(chan struct{})
	timer := time.AfterFunc(Silence, func() {
		defer close(said)
		o.OnSilence()
	})
	return func() {
		if !timer.Stop() {
			<-said
		}
	}
}

// SeedError says that the addresses of a cluster can't be any.
type SeedError struct {
	Seeds []string
	Err   error
}

func (e *SeedError) Error() string { return strings.Join(e.Seeds, ",") + ": " + e.Err.Error() }
func (e *SeedError) Unwrap() error { return e.Err }

// UnreachableError says that none of the seeds led to a broker.
type UnreachableError struct {
	Seeds   []string
	Timeout time.Duration
	Err     error // of the last attempt
}

func (e *UnreachableError) Unwrap() error { return e.Err }

func (e *UnreachableError) Error() string {
	at := strings.Join(e.Seeds, ", ")
	none := fmt.Sprintf("no broker answered at %s within %v", at, e.Timeout)
	var dns *net.DNSError
	switch {
	case errors.Is(e.Err, syscall.ECONNREFUSED):
		return none + ": is it running, and has it finished starting?"
	case errors.As(e.Err, &dns):
		return fmt.Sprintf("%s: the host name %s is not known", none, dns.Name)
	case errors.Is(e.Err, context.DeadlineExceeded), errors.Is(e.Err, os.ErrDeadlineExceeded):
		return none + ": is it a Kafka port?"
	case isForeign(e.Err):
		return at + " doesn't answer as a plain-text Kafka broker does: " +
			"is it a Kafka port, and one without TLS and SASL?"
	case hungUp(e.Err):
		return at + " hangs up on a plain-text Kafka client: " +
			"is it a Kafka port, and one without TLS and SASL?"
	}
	return fmt.Sprintf("%s: %v", none, e.Err)
}

// isForeign reports whether what answered was no Kafka response, but HTTP for example: its first
// bytes are no size. Kgo has no name for this error.
func isForeign(err error) bool {
	return err != nil && strings.Contains(err.Error(), "response size")
}

// hungUp reports whether something took the connection and ended it, which no later attempt cures.
func hungUp(err error) bool {
	var first *kgo.ErrFirstReadEOF
	return errors.As(err, &first) || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}
