package client

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// sendExtended sends a Kafka request that has Jocko's tagged fields, and decodes the response into resp. It is the
// only way to use them; see docs/reference/protocol-extensions.md. A broker without an extension ignores it, and its
// fields in resp then have their defaults.
//
// The destination is adm.Wire.Broker(id) for one broker, or adm.Wire for the API's usual recipient.
// kgo selects routing, retries, timeouts and throttling by the kmsg type of a
// message, so both messages are converted through their encodings. kmsg preserves the tagged fields that it does not
// know.
//
// It returns transport and decoding errors. Error codes are left in resp.
func sendExtended(ctx context.Context, to kmsg.Requestor, req, resp protocol.Message) error {
	key := req.Key()
	wireReq := kmsg.RequestForKey(int16(key))
	wireReq.SetVersion(min(key.MaxVersion(), wireReq.MaxVersion())) // kgo lowers it to what the broker supports
	e := protocol.NewEncoder()
	req.Encode(e, wireReq.GetVersion())
	if err := wireReq.ReadFrom(e.Bytes()); err != nil {
		return fmt.Errorf("%v request: %w", key, err)
	}

	wireResp, err := to.Request(ctx, wireReq)
	if err != nil {
		return err
	}

	wireResp.SetVersion(min(key.MaxVersion(), wireResp.GetVersion())) // kmsg may be ahead of our schema
	if err := resp.Decode(protocol.NewDecoder(wireResp.AppendTo(nil)), wireResp.GetVersion()); err != nil {
		return fmt.Errorf("%v response: %w", key, err)
	}
	return nil
}

// withoutTimeout is a broker for which only the context limits the wait for a response. It is for requests that have
// no timeout field and take as long as the disk needs.
type withoutTimeout struct{ broker kmsg.Requestor }

// Request implements kmsg.Requestor. It fails if the connection does, or when ctx is done.
func (w withoutTimeout) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return w.broker.Request(ctx, unboundedRequest{req})
}

// unboundedRequest implements kmsg.TimeoutRequest, from which kgo derives its read deadline.
type unboundedRequest struct{ kmsg.Request }

func (unboundedRequest) Timeout() int32 { return math.MaxInt32 }
