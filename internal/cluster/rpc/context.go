package rpc

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

type tenantKey struct{}

// WithTenant returns a context whose calls are made on behalf of a tenant, given as Type:name, or "" for none.
func WithTenant(ctx context.Context, principal string) context.Context {
	if principal == "" {
		return ctx
	}
	return context.WithValue(ctx, tenantKey{}, principal)
}

// TenantOf returns the principal that the caller passed to WithTenant, or "". ctx is that of a Handler.
func TenantOf(ctx context.Context) string {
	principal, _ := ctx.Value(tenantKey{}).(string)
	return principal
}

type requestIDKey struct{}

// WithRequestID returns a context whose calls are attempts to deliver one request, which has the given ID. The zero ID
// means none. The controller uses the ID to apply the request only once.
func WithRequestID(ctx context.Context, id protocol.UUID) context.Context {
	if id == (protocol.UUID{}) {
		return ctx
	}
	return context.WithValue(ctx, requestIDKey{}, id)
}

// RequestIDOf returns the ID that the caller passed to WithRequestID, or the zero ID. ctx is that of a Handler.
func RequestIDOf(ctx context.Context) protocol.UUID {
	id, _ := ctx.Value(requestIDKey{}).(protocol.UUID)
	return id
}

// A ResponseFunc returns the response to a request, given the image that the request has produced. It runs on the
// controller's goroutine, before the commit.
type ResponseFunc func(*metadata.Image) protocol.Message

type responseKey struct{}

// WithResponse returns a context for the metadata commit that completes a request, where ctx is that of the request's
// Handler. If the commit has records, the controller stores the result of respond with them, as a metadata.Receipt. The
// sender then obtains that response even if the controller fails before the handler returns.
//
// A handler needs this unless its request can be repeated with the same result. It may use the context for only one
// commit that has records: a later one fails with NOT_CONTROLLER, as a repeated request does.
func WithResponse(ctx context.Context, respond ResponseFunc) context.Context {
	return context.WithValue(ctx, responseKey{}, respond)
}

// ResponseFuncOf returns the function that was passed to WithResponse, or nil.
func ResponseFuncOf(ctx context.Context) ResponseFunc {
	respond, _ := ctx.Value(responseKey{}).(ResponseFunc)
	return respond
}

// origin says on whose behalf a call is made. Both fields may be zero.
type origin struct {
	tenant    string
	requestID protocol.UUID
}

func originOf(ctx context.Context) origin { return origin{TenantOf(ctx), RequestIDOf(ctx)} }
