package client

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// openWithoutCoordinator returns a client whose next *failures FindCoordinator requests get COORDINATOR_NOT_AVAILABLE.
func openWithoutCoordinator(t *testing.T, timeout time.Duration, failures *atomic.Int32) Client {
	readFrame := func(r io.Reader) ([]byte, error) {
		size := make([]byte, 4)
		if _, err := io.ReadFull(r, size); err != nil {
			return nil, err
		}
		frame := append(size, make([]byte, binary.BigEndian.Uint32(size))...)
		_, err := io.ReadFull(r, frame[4:])
		return frame, err
	}
	proxy := func(client, broker net.Conn) {
		defer client.Close()
		defer broker.Close()
		for {
			request, err := readFrame(client)
			if err != nil {
				return
			}
			_, _ = broker.Write(request)
			response, err := readFrame(broker)
			if err != nil {
				return
			}
			if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.FindCoordinator && failures.Add(-1) >= 0 {
				const headerSize = 9 // size, correlation ID and no tagged fields
				resp := kmsg.FindCoordinatorResponse{Version: int16(binary.BigEndian.Uint16(request[6:]))}
				if resp.ReadFrom(response[headerSize:]) != nil {
					return
				}
				resp.Coordinators[0].ErrorCode = kerr.CoordinatorNotAvailable.Code
				response = resp.AppendTo(response[:headerSize:headerSize])
				binary.BigEndian.PutUint32(response, uint32(len(response)-4))
			}
			_, _ = client.Write(response)
		}
	}
	seeds := startBroker(t).Addrs()
	adm, err := Open(t.Context(), Options{Seeds: seeds, Timeout: time.Minute, Name: "jocko-test", Version: "1"}, kgo.RetryTimeout(timeout),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			broker, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			conn, client := net.Pipe()
			go proxy(client, broker)
			return conn, nil
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(adm.Close)
	return adm
}

func TestUnavailableCoordinatorIsRetried(t *testing.T) {
	var failures atomic.Int32
	ctx, adm := t.Context(), openWithoutCoordinator(t, time.Minute, &failures)
	for name, call := range map[string]func() error{
		"LookupGroups": func() error { _, _, err := LookupGroups(ctx, adm, []string{"a"}); return err },
		"DeleteGroups": func() error {
			_, failed := DeleteGroups(ctx, adm, []string{"b"}, true)
			return failed
		},
		"DescribeTransactions": func() error { _, _, err := DescribeTransactions(ctx, adm, []string{"c"}); return err },
		"ResolveProtocol":      func() error { return (&GroupOptions{ID: "d", Protocol: GroupAuto}).ResolveProtocol(ctx, adm.Wire) },
	} {
		failures.Store(3)
		if err := call(); err != nil || failures.Load() >= 0 {
			t.Errorf("%s: got error %v with %d failures left", name, err, failures.Load())
		}
	}
}

func TestUnavailableCoordinatorTimesOut(t *testing.T) {
	var failures atomic.Int32
	failures.Store(1 << 30)
	_, _, err := LookupGroups(t.Context(), openWithoutCoordinator(t, time.Second, &failures), []string{"g"})
	if !errors.Is(FlattenShardErrors(err), kerr.CoordinatorNotAvailable) {
		t.Errorf("got error %v", err)
	}
}
