package client_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestRequestTimeoutCountsOnlyPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout, roundTrip, pause = 3 * time.Second, 200 * time.Millisecond, 100 * time.Millisecond
		b := jockotest.Start(t)
		conn, err := b.Dial(t.Context(), "tcp", b.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		virtualnet.Throttle(conn, 1_000_000_000, roundTrip)
		adm, err := client.Open(t.Context(), client.Options{Seeds: []string{b.Addr()}, Timeout: timeout, Name: "jocko-test", Version: "1"},
			kgo.Dialer(b.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer adm.Close()

		ctx, cancel := adm.WithRequestTimeout(t.Context(), timeout)
		defer cancel()
		step, cancelStep := context.WithCancel(ctx)
		defer cancelStep()
		attempts := 0
		for ; attempts < 100 && timing.Sleep(step, pause); attempts++ {
			_, _ = adm.ListBrokers(step) // only the last attempt fails
		}
		if want := int(timeout / pause); attempts < want-5 || attempts > want || !errors.Is(step.Err(), context.DeadlineExceeded) {
			t.Errorf("%d attempts ended with %v, want about %d and an expired deadline", attempts, step.Err(), want)
		}
	})
}
