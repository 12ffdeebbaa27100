package admin

import (
	"context"
	"log/slog"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/monitor/history"
	"github.com/travisjeffery/jocko/internal/partition/repair"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
)

// A Service has what the handlers of one broker need. It has no state of its own.
type Service struct {
	Store      *metadata.Store
	Controller *controller.Client
	Repairs    *repair.Repairer
	History    *history.Recorder
	Clients    *clients.Table
	Registry   *registry.Registry
	// CheckHealth returns the health of the cluster; see healthmonitor.Monitor.Check.
	CheckHealth func(context.Context) (*health.Report, error)
	// DescribeBackup returns the status of the backup and of the named topics.
	DescribeBackup func(ctx context.Context, topics []string) protocol.DescribeBackupResponse
}

// A Request is the broker's side of an operation that is being served. It must not be used after the handler has returned.
type Request interface {
	// Image returns the metadata under which the request was admitted.
	Image() *metadata.Image
	// TimeoutMs returns how long the client allows for the controller's response, or 0 for the default.
	TimeoutMs() int32
	Sender() Sender

	// Check returns an authorization error, and records the denial, unless the client has the permission on the named resource.
	// Like Has, it panics if the operation's row does not declare the permission.
	Check(p Permission, name string) error
	// Has reports whether the client has the permission on the named resource, and records no denial.
	Has(p Permission, name string) bool
	// Charge claims memory for a result whose size the request does not bound.
	Charge(bytes int) error

	// ChangeLogger returns the audit log or, if that is disabled, the broker's log, with fields that identify the client.
	ChangeLogger() *slog.Logger
	// LogIfUnknown reports whether a change that ended with err may take effect nonetheless, and then records that in the audit log.
	LogIfUnknown(err error, resource string) bool
}

// A Sender is the authenticated client of a Request.
type Sender struct {
	Principal    string // as Type:name
	Groups       []string
	Address      string // as host:port
	IsOwnProcess bool   // the broker itself has sent the request, so no ACL applies

	DenyIgnoresCase bool // see sasl.Identity
}

// succeeded reports whether a change has certainly been made. It records one whose outcome is unknown.
func succeeded(rq Request, err error, resource string) bool {
	return !rq.LogIfUnknown(err, resource) && err == nil
}

// forward sends an operation to the active controller. After an error, the response is nil or says what was done nonetheless.
func forward[R protocol.Message](ctx context.Context, s *Service, rq Request, m protocol.Message) (R, error) {
	response, err := s.Controller.SendOperation(ctx, m, rq.TimeoutMs())
	typed, _ := response.(R)
	return typed, err
}
