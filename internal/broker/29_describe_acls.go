package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// noAuthorizer is Kafka's message for ACL requests when no authorizer is configured.
const noAuthorizer = "No Authorizer is configured."

// DescribeAcls (key 29): SECURITY_DISABLED without an authorizer.
func (b *Broker) describeACLs(_ context.Context, rq *Request,
	_ *protocol.DescribeAclsRequest,
) *protocol.DescribeAclsResponse {
	code, text := aclError(rq, toDescribeCluster)
	return &protocol.DescribeAclsResponse{
		ErrorCode: code, ErrorMessage: text,
		Resources: []protocol.DescribeAclsResponseDescribeAclsResource{},
	}
}

// aclError returns the error for an ACL request: an authorization failure, or else SECURITY_DISABLED.
func aclError(rq *Request, a permission) (int16, *string) {
	if code, text := rq.authError(a); code != 0 {
		return code, text
	}
	text := noAuthorizer
	return int16(protocol.ErrSecurityDisabled), &text
}
