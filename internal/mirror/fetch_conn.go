package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
)

// roundTripTimeout allows a long poll, and then as much time as kgo gives other requests. The client's dialer makes it
// a limit on the time without progress.
const roundTripTimeout = maxFetchWait + 10*time.Second

// A fetchConn sends Fetch requests to one broker of the source, one at a time, and reads the responses into pooled buffers. kgo
// allocates each response, which would add a third to the CPU time of a copy.
type fetchConn struct {
	client *kgo.Client // has the dialer, the credentials and the client ID; closing it fails the requests
	addr   string

	socket        net.Conn // nil before the first request and after an error
	formatter     *kmsg.RequestFormatter
	maxVersions   map[int16]int16 // the broker's, by API key
	correlationID int32
	renewAt       time.Time       // zero unless the login expires (KIP-368)
	mutedUntil    time.Time       // a quota keeps the broker from reading a request before then (KIP-219)
	frame         *protocol.Frame // the last response, or nil
}

// fetch connects if necessary, and sends a Fetch. The response's records are valid until the next call of fetch or close.
func (c *fetchConn) fetch(ctx context.Context, req kmsg.Request) (*kmsg.FetchResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(c.client.Context(), cancel)
	defer stop()

	timing.Sleep(ctx, time.Until(c.mutedUntil))
	if c.client.Context().Err() != nil {
		return nil, kgo.ErrClientClosed
	}
	resp := new(kmsg.FetchResponse)
	err := c.connect(ctx)
	if err == nil {
		err = c.roundTrip(ctx, req, resp)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	c.mutedUntil = time.Now().Add(time.Duration(resp.ThrottleMillis) * time.Millisecond)
	return resp, nil
}

func (c *fetchConn) close() {
	c.releaseFrame()
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}

func (c *fetchConn) releaseFrame() {
	if c.frame != nil {
		c.frame.Release()
		c.frame = nil
	}
}

// connect keeps a usable connection. It replaces one whose login is about to expire, which the fetch session survives.
func (c *fetchConn) connect(ctx context.Context) error {
	if c.socket != nil && (c.renewAt.IsZero() || time.Now().Before(c.renewAt)) {
		return nil
	}
	c.close()
	dial := c.client.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	socket, err := dial(ctx, "tcp", c.addr)
	if err != nil {
		return err
	}
	c.socket = socket
	c.formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.client.OptValue(kgo.ClientID).(string)))
	c.maxVersions = make(map[int16]int16) // so ApiVersions has version 0, which every broker supports
	c.renewAt = time.Time{}
	var versions kmsg.ApiVersionsResponse
	if err := c.roundTrip(ctx, kmsg.NewPtrApiVersionsRequest(), &versions); err != nil {
		return err
	}
	for _, api := range versions.ApiKeys {
		c.maxVersions[api.ApiKey] = api.MaxVersion
	}
	if mechanisms := c.client.OptValue(kgo.SASL).([]sasl.Mechanism); len(mechanisms) > 0 {
		err = c.login(ctx, mechanisms[0])
	}
	if login := clientconfig.FindLogin(c.client); login != nil {
		login.NoteOutcome(c.addr, err)
	}
	return err
}

// login authenticates as in KIP-152.
func (c *fetchConn) login(ctx context.Context, mechanism sasl.Mechanism) error {
	var handshake kmsg.SASLHandshakeResponse
	if err := c.roundTrip(ctx, &kmsg.SASLHandshakeRequest{Mechanism: mechanism.Name()}, &handshake); err != nil {
		return err
	}
	if err := kerr.ErrorForCode(handshake.ErrorCode); err != nil {
		return err
	}
	session, message, err := mechanism.Authenticate(ctx, c.addr)
	// GSSAPI is done before its last message has been sent.
	for isDone := false; err == nil && (!isDone || len(message) > 0); {
		sentAt := time.Now()
		var resp kmsg.SASLAuthenticateResponse
		if err := c.roundTrip(ctx, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message}, &resp); err != nil {
			return err
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return err
		}
		if resp.SessionLifetimeMillis > 0 {
			lifetime := time.Duration(min(resp.SessionLifetimeMillis, math.MaxInt32)) * time.Millisecond
			c.renewAt = sentAt.Add(lifetime * 3 / 4)
		}
		if isDone {
			break
		}
		isDone, message, err = session.Challenge(resp.SASLAuthBytes)
	}
	return err
}

// roundTrip uses the highest version that both sides support. After an error, the connection must be closed.
func (c *fetchConn) roundTrip(ctx context.Context, req kmsg.Request, resp kmsg.Response) error {
	socket := c.socket
	stop := context.AfterFunc(ctx, func() { socket.Close() })
	defer stop()
	if err := socket.SetDeadline(time.Now().Add(roundTripTimeout)); err != nil {
		return err
	}
	req.SetVersion(min(req.MaxVersion(), c.maxVersions[req.Key()]))
	c.correlationID++
	if _, err := socket.Write(c.formatter.AppendRequest(nil, req, c.correlationID)); err != nil {
		return err
	}
	if err := c.readFrame(); err != nil {
		return fmt.Errorf("cannot read the response to %s: %w", kmsg.NameForKey(req.Key()), err)
	}
	body := kbin.Reader{Src: c.frame.Bytes()}
	if body.Int32() != c.correlationID {
		return errors.New("the response is for another request")
	}
	if req.IsFlexible() {
		kmsg.SkipTags(&body)
	}
	resp.SetVersion(req.GetVersion())
	return resp.ReadFrom(body.Src)
}

func (c *fetchConn) readFrame() error {
	var size uint32
	if err := binary.Read(c.socket, binary.BigEndian, &size); err != nil {
		return err
	}
	if size > maxResponseBytes {
		return fmt.Errorf("its size of %d bytes exceeds the limit of %d", size, maxResponseBytes)
	}
	c.releaseFrame()
	c.frame = protocol.GetFrame(int(size))
	_, err := io.ReadFull(c.socket, c.frame.Bytes())
	return err
}
