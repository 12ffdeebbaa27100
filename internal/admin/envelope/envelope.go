// Package envelope sends Jocko's admin operations through a franz-go client. Package admin serves them.
//
// A broker lists the envelope, protocol.AdminRequest, only to a client whose software name begins with
// protocol.AdminClientPrefix, and franz-go sends only what the broker lists. An operation therefore never reaches Apache Kafka
// or an older Jocko, which would close the connection.
package envelope

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/travisjeffery/jocko/internal/protocol"
)

var (
	// ErrNotJocko means that the broker is of another product, such as Apache Kafka.
	ErrNotJocko = errors.New("the broker is not Jocko")
	// ErrOutdatedBroker means that the broker runs a release of Jocko that has no envelope.
	ErrOutdatedBroker = errors.New("a broker runs an older version of Jocko than this tool: " +
		"upgrade every node, or use the jocko binary of the cluster's version")
)

// Enable returns the options with which a franz-go client can send operations. The client's software name is
// protocol.AdminClientPrefix, unless a later option sets one that begins with it.
func Enable() []kgo.Opt {
	return []kgo.Opt{kgo.MaxVersions(Versions()), kgo.SoftwareNameAndVersion(protocol.AdminClientPrefix, "0")}
}

// Versions returns franz-go's default for kgo.MaxVersions, with the envelope.
func Versions() *kversion.Versions {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(protocol.Admin), protocol.Admin.MaxVersion())
	return versions
}

// Send sends an operation that a broker answers at once, and decodes its response into response. The broker's error code is
// returned as from protocol.ErrorFrom, and response may then still have been set. Send also fails with ErrNotJocko, with
// ErrOutdatedBroker, or with the error of the connection.
func Send(ctx context.Context, to kmsg.Requestor, operation, response protocol.Message) error {
	return exchange(ctx, to, &request{AdminRequest: protocol.NewAdminEnvelope(operation, 0)}, response)
}

// SendToController is like Send for an operation that waits for the active controller, for up to timeout. franz-go sends it
// on a second connection, where it does not hold up the client's other requests.
func SendToController(ctx context.Context, to kmsg.Requestor, operation, response protocol.Message, timeout time.Duration) error {
	timeoutMs := int32(min(max(timeout.Milliseconds(), 1), math.MaxInt32))
	return exchange(ctx, to, &controllerRequest{request{AdminRequest: protocol.NewAdminEnvelope(operation, timeoutMs)}}, response)
}

func exchange(ctx context.Context, to kmsg.Requestor, wrapped kmsg.Request, into protocol.Message) error {
	received, err := to.Request(ctx, wrapped)
	if err != nil && IsUnsupported(err) {
		return explainUnsupported(ctx, to)
	}
	if err != nil {
		return err
	}
	answer := received.(*response)
	if err := answer.DecodeBody(into); err != nil {
		return err
	}
	return protocol.ErrorFrom(answer.ErrorCode, answer.ErrorMessage)
}

// IsUnsupported reports whether franz-go has not sent a request because the broker lacks its API. It does not export this error.
func IsUnsupported(err error) bool { return strings.Contains(err.Error(), "broker is too old") }

// explainUnsupported returns ErrOutdatedBroker or ErrNotJocko, or the error that kept it from telling them apart.
func explainUnsupported(ctx context.Context, to kmsg.Requestor) error {
	isJocko, err := IsJocko(ctx, to)
	switch {
	case err != nil:
		return err
	case isJocko:
		return ErrOutdatedBroker
	}
	return ErrNotJocko
}

// IsJocko reports whether a broker runs any release of Jocko.
func IsJocko(ctx context.Context, to kmsg.Requestor) (bool, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = protocol.AdminClientPrefix, "0"
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return false, err
	}
	isOwnFeature := func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == "jocko.version" }
	return slices.ContainsFunc(resp.SupportedFeatures, isOwnFeature), nil
}
