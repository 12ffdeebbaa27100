package broker

import (
	"context"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// describeMirrorsTimeoutMs is below the time for which Jocko's tools wait, so that they receive the reason.
const describeMirrorsTimeoutMs = 4500

// describeMirrors returns the status of the named mirror or, for an empty name, of all.
func (b *Broker) describeMirrors(ctx context.Context, rq *Request, name string) *protocol.ManageMirrorResponse {
	if name == "" && rq.Image.MirrorCount() == 0 {
		return new(protocol.ManageMirrorResponse)
	}
	return b.Controller.ManageMirror(ctx, &protocol.ManageMirrorRequest{Action: protocol.MirrorDescribe, Name: name}, describeMirrorsTimeoutMs)
}

// blocksMirror reports whether a mirror is known to select a topic of its source, and has not been able to begin that copy.
func (b *Broker) blocksMirror(ctx context.Context, rq *Request, topic string) bool {
	for _, m := range b.describeMirrors(ctx, rq, "").Mirrors {
		for _, t := range m.Topics {
			if t.Name == topic && t.PartitionCount == 0 {
				return true
			}
		}
	}
	return false
}

// manageMirror serves the ManageMirrorRequest inside an authorized UpdateFeatures.
func (b *Broker) manageMirror(ctx context.Context, m *protocol.UpdateFeaturesRequest) *protocol.UpdateFeaturesResponse {
	if err := controller.CheckRequestSize(m); err != nil { // m itself is not forwarded, so nothing else checks it
		code, text := protocol.CodeAndText(err)
		return &protocol.UpdateFeaturesResponse{ErrorCode: code, ErrorMessage: text}
	}
	var request protocol.ManageMirrorRequest
	if err := protocol.DecodeEmbedded(m.Mirror, &request); err != nil {
		return &protocol.UpdateFeaturesResponse{ErrorCode: int16(protocol.ErrInvalidRequest), ErrorMessage: new("Malformed mirror request.")}
	}
	resp := b.Controller.ManageMirror(ctx, &request, m.TimeoutMs)
	return &protocol.UpdateFeaturesResponse{Mirror: protocol.EncodeEmbedded(resp)}
}

var mirrorActions = map[int8]string{
	protocol.MirrorCreate: "create", protocol.MirrorAlter: "alter", protocol.MirrorPause: "pause", protocol.MirrorResume: "resume",
	protocol.MirrorPromote: "promote", protocol.MirrorDismiss: "dismiss", protocol.MirrorDelete: "delete",
}

// logMirrorChange logs the embedded messages of a request that manageMirror has served.
func (b *Broker) logMirrorChange(rq *Request, request, response []byte) {
	var m protocol.ManageMirrorRequest
	var resp protocol.ManageMirrorResponse
	_ = protocol.DecodeEmbedded(request, &m) // manageMirror has decoded one, and encoded the other
	_ = protocol.DecodeEmbedded(response, &resp)
	code := protocol.Error(resp.ErrorCode)
	switch {
	case m.DryRun, m.Action == protocol.MirrorDescribe:
	case code == protocol.ErrRequestTimedOut, rq.change.interrupted:
		b.logTimedOutChange(rq, "mirror "+m.Name)
	case code != 0, m.Action == protocol.MirrorPromote && len(resp.Blockers) > 0:
	default:
		fields := []any{"mirror", m.Name, "action", mirrorActions[m.Action], "force", m.Force, "topics", strings.Join(resp.Topics, " ")}
		if r := b.image().Mirror(m.Name); r != nil {
			fields = append(fields, "source", strings.Join(r.Bootstrap, ","), "config_file", r.ConfigFile,
				"include", r.IncludeTopics, "exclude", r.ExcludeTopics, "skip_acls", r.SkipAcls, "adopt", r.Adopt)
		}
		b.changeLogger(rq).Info("mirror changed", fields...)
	}
}

// CreateOffsetsTopic creates the group coordinator's topic, unless it exists, and waits until it is in the local image. It
// fails with COORDINATOR_NOT_AVAILABLE, and can be retried.
func (b *Broker) CreateOffsetsTopic(ctx context.Context) error {
	rq := &Request{Image: b.image()}
	_, err := b.createInternal(ctx, rq, offsetsTopic(b.config(rq)))
	return err
}
