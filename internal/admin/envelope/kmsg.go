package envelope

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file makes the envelope's two messages implement franz-go's interfaces.

// api has the methods that a kmsg.Request and a kmsg.Response share.
type api struct{ version int16 }

func (*api) MaxVersion() int16          { return protocol.Admin.MaxVersion() }
func (*api) IsFlexible() bool           { return true }
func (a *api) SetVersion(version int16) { a.version = version }
func (a *api) GetVersion() int16        { return a.version }

func (a *api) appendTo(dst []byte, m protocol.Message) []byte {
	e := protocol.NewEncoder()
	m.Encode(e, a.version)
	return append(dst, e.Bytes()...)
}

type request struct {
	api
	*protocol.AdminRequest
}

func (*request) Key() int16                    { return int16(protocol.Admin) }
func (r *request) AppendTo(dst []byte) []byte  { return r.appendTo(dst, r.AdminRequest) }
func (r *request) ReadFrom(src []byte) error   { return r.Decode(protocol.NewDecoder(src), r.version) }
func (r *request) ResponseKind() kmsg.Response { return &response{api: r.api} }

// A controllerRequest implements kmsg.AdminRequest and kmsg.TimeoutRequest, so franz-go treats it like CreateTopics.
type controllerRequest struct{ request }

func (*controllerRequest) IsAdminRequest()  {}
func (r *controllerRequest) Timeout() int32 { return r.TimeoutMs }

type response struct {
	api
	protocol.AdminResponse
}

func (*response) Key() int16                   { return int16(protocol.Admin) }
func (r *response) AppendTo(dst []byte) []byte { return r.appendTo(dst, &r.AdminResponse) }
func (r *response) ReadFrom(src []byte) error  { return r.Decode(protocol.NewDecoder(src), r.version) }

func (r *response) RequestKind() kmsg.Request {
	return &request{api: r.api, AdminRequest: protocol.NewAdminRequest()}
}

// Throttle implements kmsg.ThrottleResponse. The client waits after the response, as for all of Kafka's current APIs.
func (r *response) Throttle() (ms int32, isAfterResponse bool) { return r.ThrottleTimeMs, true }
