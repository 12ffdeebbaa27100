package client

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

// kgo waits for a paused broker until the request times out, and retries a dead one for as long. The requestors in this
// file give up on those early, without giving up on a broker that is only slow. They are for requests that change nothing.
const (
	// failoverDelay is how long one broker has for a request that any broker can serve, before another receives it too.
	failoverDelay = 250 * time.Millisecond
	// probeDelay is how long a response may take before its broker is probed, and probeTimeout how long the probe may take.
	probeDelay   = 500 * time.Millisecond
	probeTimeout = 2 * time.Second
	// probeMemory is how long requests to a broker fail at once after a failed probe, so that a call of several steps
	// waits for it only once.
	probeMemory = 3 * time.Second
)

var (
	errFenced       = errors.New("the broker is down")
	errUnresponsive = errors.New("the broker does not respond")
)

// liveness is what a client remembers about brokers that hang.
type liveness struct {
	failedProbes sync.Map                  // broker ID to the time.Time of its last failed probe
	lastFailover atomic.Pointer[time.Time] // when a second broker last beat the one that kgo had selected
}

// failoverDelay returns the delay for the next request. It is short after a failover, so that a call of several steps does
// not pay the full one in each.
func (l *liveness) failoverDelay() time.Duration {
	if last := l.lastFailover.Load(); last != nil && time.Since(*last) < probeMemory {
		return failoverDelay / 10
	}
	return failoverDelay
}

// probe returns nil if a broker at the address responds to ApiVersions, which needs no login. It uses a connection of its
// own, because a broker responds to the requests of one connection in order.
func probe(ctx context.Context, wire *kgo.Client, address string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	dial := wire.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	request := kmsg.NewRequestFormatter(kmsg.FormatterClientID(softwareName)).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)
	if _, err := conn.Write(request); err != nil {
		return err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return err
	}
	_, err = io.CopyN(io.Discard, conn, int64(size))
	return err
}

// preferResponsiveSeed moves a seed that responds to the front, because kgo tries them in order.
func preferResponsiveSeed(ctx context.Context, wire *kgo.Client, seeds []string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responsive := make(chan int, len(seeds))
	for i, seed := range seeds {
		go func() {
			if i > 0 && !timing.Sleep(ctx, failoverDelay) || probe(ctx, wire, seed) != nil {
				responsive <- -1
				return
			}
			responsive <- i
		}()
	}
	for range seeds {
		i := <-responsive
		if i > 0 {
			_ = wire.UpdateSeedBrokers(slices.Concat(seeds[i:], seeds[:i])...) // NewClient has validated them
		}
		if i >= 0 {
			return
		}
	}
}

// An outcome is the result of a function that runs in another goroutine.
type outcome[T any] struct {
	value T
	err   error
}

func start[T any](f func() (T, error)) <-chan outcome[T] {
	done := make(chan outcome[T], 1)
	go func() {
		value, err := f()
		done <- outcome[T]{value, err}
	}()
	return done
}

// Address returns the broker's host:port.
func (b Broker) Address() string { return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) }

// ToBroker returns the destination for a request to b that changes nothing. The request fails at once if b is fenced or
// refuses connections, and within three seconds if it hangs. A broker that is slow but alive has the usual timeout.
func (c Client) ToBroker(b Broker) kmsg.Requestor { return watchedBroker{c, b} }

// maxDisplacedRetries outlasts the oversized responses with which concurrent calls of InBatches find their batch sizes.
const maxDisplacedRetries = 10

// isDisplaced reports whether kgo closed a request's connection because of another request, such as one with an oversized
// response. kgo does not export this error.
func isDisplaced(err error) bool {
	return err != nil && strings.Contains(err.Error(), "the broker connection has died")
}

type watchedBroker struct {
	adm    Client
	broker Broker
}

// Request implements kmsg.Requestor. It fails as ToBroker describes, or with the error of the connection.
func (w watchedBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if w.broker.Fenced {
		return nil, errFenced
	}
	if failed, ok := w.adm.liveness.failedProbes.Load(w.broker.ID); ok && time.Since(failed.(time.Time)) < probeMemory {
		return nil, errUnresponsive
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	response := start(func() (kmsg.Response, error) {
		to := w.adm.Wire.Broker(int(w.broker.ID))
		resp, err := markOversized(to.Request(ctx, req))
		// The connection may be from before a restart of the broker.
		if isUnavailable(err) && !isTimeout(err) && !errors.Is(err, ErrTooLarge) {
			resp, err = markOversized(to.Request(ctx, req))
		}
		for i := 0; i < maxDisplacedRetries && isDisplaced(err); i++ {
			resp, err = markOversized(to.Request(ctx, req))
		}
		return resp, err
	})
	probed := start(func() (struct{}, error) {
		if !timing.Sleep(ctx, probeDelay) {
			return struct{}{}, nil
		}
		return struct{}{}, probe(ctx, w.adm.Wire, w.broker.Address())
	})
	for {
		select {
		case r := <-response:
			return r.value, r.err
		case p := <-probed:
			// Any other error may only mean that the broker accepts no further connection.
			if isTimeout(p.err) && ctx.Err() == nil {
				w.adm.liveness.failedProbes.Store(w.broker.ID, time.Now())
				return nil, errUnresponsive
			}
		}
	}
}

// AnyBroker returns the destination for a request that changes nothing and that any broker can serve. If the broker that
// kgo selects is slow, one other broker receives the request too, and the first response counts.
func (c Client) AnyBroker() kmsg.Requestor { return anyBroker{c} }

type anyBroker struct{ adm Client }

// Request implements kmsg.Requestor. It fails with kgo's error if no broker responds.
func (a anyBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return withFailover(ctx, a.adm,
		func() (kmsg.Response, error) { return markOversized(a.adm.Wire.Request(ctx, copyRequest(req))) },
		func(b *kgo.Broker) (kmsg.Response, error) { return b.Request(ctx, copyRequest(req)) })
}

// copyRequest returns a shallow copy of a pointer to a request. kgo sets the version of a request while it sends it.
func copyRequest(req kmsg.Request) kmsg.Request {
	original := reflect.ValueOf(req).Elem()
	copied := reflect.New(original.Type())
	copied.Elem().Set(original)
	return copied.Interface().(kmsg.Request)
}

// withFailover returns the result of usual or, if that is slow or reaches no broker, of fallback on a
// responsive broker. The loser is not canceled, because that would close a connection that others may be using.
func withFailover[T any](ctx context.Context, adm Client, usual func() (T, error), fallback func(*kgo.Broker) (T, error)) (T, error) {
	first := start(usual)
	var usualResult outcome[T]
	select {
	case usualResult = <-first:
		first = nil
		if !isUnavailable(usualResult.err) { // kgo gives up after two brokers that refuse connections
			return usualResult.value, usualResult.err
		}
	case <-time.After(adm.liveness.failoverDelay()):
	}
	second := start(func() (value T, err error) {
		b := findResponsiveBroker(ctx, adm)
		if b == nil {
			return value, errUnresponsive
		}
		return fallback(b)
	})
	for first != nil || second != nil {
		select {
		case usualResult = <-first:
			first = nil
			if !isUnavailable(usualResult.err) {
				return usualResult.value, usualResult.err
			}
		case r := <-second:
			second = nil
			if r.err == nil {
				adm.liveness.lastFailover.Store(new(time.Now()))
				return r.value, nil
			}
		}
	}
	return usualResult.value, usualResult.err
}

// findResponsiveBroker returns the known broker that responds first, or nil if none does. It also returns nil if there is
// only one, because a second request would only add to its load.
func findResponsiveBroker(ctx context.Context, adm Client) *kgo.Broker {
	brokers := adm.Wire.DiscoveredBrokers()
	if len(brokers) == 0 {
		brokers = adm.Wire.SeedBrokers()
	}
	if len(brokers) == 1 {
		return nil
	}
	responses := make(chan outcome[*kgo.Broker], len(brokers))
	for _, b := range brokers {
		go func() {
			_, err := b.Request(ctx, newAPIVersionsRequest())
			responses <- outcome[*kgo.Broker]{b, err}
		}()
	}
	for range brokers {
		if r := <-responses; r.err == nil {
			return r.value
		}
	}
	return nil
}

// selectOneBroker returns a broker that responds, if there is one. Unlike AnyBroker, it sends every request to the same broker.
func selectOneBroker(ctx context.Context, adm Client) kmsg.Requestor {
	if b := findResponsiveBroker(ctx, adm); b != nil {
		return b
	}
	return slices.Concat(adm.Wire.DiscoveredBrokers(), adm.Wire.SeedBrokers())[0]
}

func newAPIVersionsRequest() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = softwareName, KafkaRelease
	return req
}
