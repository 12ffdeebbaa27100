package rpc_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/rpc"
)

func TestDialerToleratesDNSFaults(t *testing.T) {
	const live, closed, silent = "10.0.0.2", "10.0.0.3", "10.0.0.4"
	steps := []struct {
		name  string
		delay time.Duration
		ips   []string
		err   error
		want  string
	}{
		{"slow first lookup", 7 * time.Second, []string{live}, nil, "unknown"},
		{"retry", 7 * time.Second, []string{live}, nil, "alive"},
		{"outage", 0, nil, &net.DNSError{IsTemporary: true}, "alive"},
		{"continued outage", 0, nil, &net.DNSError{IsTemporary: true}, "alive"},
		{"name removed", 0, nil, &net.DNSError{IsNotFound: true}, "unknown"},
		{"several addresses", 0, []string{silent, closed, live}, nil, "alive"},
		{"current address is closed", 0, []string{closed}, nil, "dead"},
		{"cached address is closed", 7 * time.Second, []string{live}, nil, "unknown"},
		{"retry after the move", 7 * time.Second, []string{live}, nil, "alive"},
	}
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		var current atomic.Int32
		d := &rpc.Dialer{LookupHost: func(string) ([]string, error) {
			step := steps[current.Load()]
			time.Sleep(step.delay)
			return step.ips, step.err
		}}
		one := ps.start(1, "secret", func(o *rpc.Options) { o.Dial = d.Dial })
		d.DialIP = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == silent+":9093" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return one.host.Dial(ctx, network, addr)
		}
		ps.start(2, "secret")
		ps.start(3, "secret").stop()
		for i, step := range steps {
			current.Store(int32(i))
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			got, err := "unknown", one.Probe(ctx, "peer:9093")
			cancel()
			if err == nil {
				got = "alive"
			} else if errors.Is(err, rpc.ErrDead) {
				got = "dead"
			}
			if got != step.want {
				t.Errorf("%s: got %s (%v), want %s", step.name, got, err, step.want)
			}
			time.Sleep(10 * time.Second)
		}
	})
}
