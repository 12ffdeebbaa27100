package admin

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// An Operation is a row of Operations.
type Operation struct {
	Key    protocol.Key
	Access Access
	// Limit says what bounds the cost of a request, beyond socket.request.max.bytes.
	Limit string
	// IsChange means that the operation is audited, and that it is authorized again before each attempt to reach the controller.
	IsChange bool
	// IsComputedLocally means that the request quota is charged all of the operation's time, because it waits for no other node.
	IsComputedLocally bool

	// Serve checks Access.Required, runs the handler, and logs the change. After an error, the response may be nil.
	Serve func(ctx context.Context, s *Service, rq Request, request protocol.Message) (protocol.Message, error)
}

// Access declares the permissions of an operation.
type Access struct {
	// Required is checked on the cluster before the handler runs. It is zero only if Explanation says why.
	Required Permission
	// InHandler lists the permissions that the handler may check.
	InHandler []Permission
	// Explanation says when the permissions of InHandler apply, or why the operation needs none.
	Explanation string
}

// A Permission is an operation on a resource type.
type Permission struct {
	Operation auth.Operation
	Resource  auth.ResourceType
}

// The permissions that operations need.
var (
	toDescribeCluster = Permission{auth.Describe, auth.Cluster}
	toAlterCluster    = Permission{auth.Alter, auth.Cluster}
	toDeleteInCluster = Permission{auth.Delete, auth.Cluster}
	toDescribeTopic   = Permission{auth.Describe, auth.Topic}
	toDeleteTopic     = Permission{auth.Delete, auth.Topic}
	toDescribeGroup   = Permission{auth.Describe, auth.Group}
)

func requires(p Permission) Access { return Access{Required: p} }

// checks declares permissions that depend on the request, or on what the response would reveal.
func (a Access) checks(explanation string, permissions ...Permission) Access {
	a.Explanation, a.InHandler = explanation, permissions
	return a
}

// message is a pointer to a generated message.
type message interface {
	comparable
	protocol.Message
}

// query returns the row of an operation that changes nothing. Its key is that of the handler's request.
func query[M, R message](handler func(*Service, context.Context, Request, M) (R, error), access Access, limit string) Operation {
	var kind M
	serve := func(ctx context.Context, s *Service, rq Request, request protocol.Message) (protocol.Message, error) {
		if access.Required != (Permission{}) {
			if err := rq.Check(access.Required, ""); err != nil {
				return nil, err
			}
		}
		var none R
		response, err := handler(s, ctx, rq, request.(M))
		if response == none {
			return nil, err
		}
		return response, err
	}
	return Operation{Key: kind.Key(), Access: access, Limit: limit, Serve: serve}
}

// change returns the row of an operation that may change something. audit receives the outcome of every authorized request.
func change[M, R message](handler func(*Service, context.Context, Request, M) (R, error), access Access, limit string,
	audit func(*Service, Request, M, R, error),
) Operation {
	row := query(func(s *Service, ctx context.Context, rq Request, m M) (R, error) {
		response, err := handler(s, ctx, rq, m)
		audit(s, rq, m, response, err)
		return response, err
	}, access, limit)
	row.IsChange = true
	return row
}

// auditedInHandler is the audit function of an operation whose events cannot be derived from its request and its response.
func auditedInHandler[M, R message](*Service, Request, M, R, error) {}

func (o Operation) computedLocally() Operation {
	o.IsComputedLocally = true
	return o
}
