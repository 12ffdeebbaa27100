package broker

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/server"
)

// access declares an API's authorization: the permissions that its handler may check, or why it checks none. An API
// with the zero value is not served.
type access struct {
	permissions  []permission
	silentReason string // why unauthorized clients get filtered results instead of an error
	publicReason string // why the API needs no authorization
}

// A permission is an operation on a resource type.
type permission struct {
	op       auth.Operation
	resource auth.ResourceType
}

func (a permission) String() string { return a.op.String() + " " + a.resource.String() }

// Permissions that handlers check.
var (
	toReadTopic            = permission{auth.Read, auth.Topic}
	toWriteTopic           = permission{auth.Write, auth.Topic}
	toCreateTopic          = permission{auth.Create, auth.Topic}
	toDeleteTopic          = permission{auth.Delete, auth.Topic}
	toAlterTopic           = permission{auth.Alter, auth.Topic}
	toDescribeTopic        = permission{auth.Describe, auth.Topic}
	toDescribeTopicConfigs = permission{auth.DescribeConfigs, auth.Topic}
	toAlterTopicConfigs    = permission{auth.AlterConfigs, auth.Topic}

	toReadGroup            = permission{auth.Read, auth.Group}
	toDeleteGroup          = permission{auth.Delete, auth.Group}
	toDescribeGroup        = permission{auth.Describe, auth.Group}
	toDescribeGroupConfigs = permission{auth.DescribeConfigs, auth.Group}
	toAlterGroupConfigs    = permission{auth.AlterConfigs, auth.Group}

	toWriteTxnID    = permission{auth.Write, auth.TransactionalID}
	toDescribeTxnID = permission{auth.Describe, auth.TransactionalID}

	toCreateInCluster        = permission{auth.Create, auth.Cluster}
	toDeleteInCluster        = permission{auth.Delete, auth.Cluster}
	toAlterCluster           = permission{auth.Alter, auth.Cluster}
	toDescribeCluster        = permission{auth.Describe, auth.Cluster}
	toClusterAction          = permission{auth.ClusterAction, auth.Cluster}
	toDescribeClusterConfigs = permission{auth.DescribeConfigs, auth.Cluster}
	toAlterClusterConfigs    = permission{auth.AlterConfigs, auth.Cluster}
	toIdempotentWrite        = permission{auth.IdempotentWrite, auth.Cluster}

	toDescribeToken      = permission{auth.Describe, auth.DelegationToken}
	toCreateTokens       = permission{auth.CreateTokens, auth.User}
	toDescribeUserTokens = permission{auth.DescribeTokens, auth.User}
)

// requires declares the permissions that a handler checks.
func requires(a ...permission) access { return access{permissions: a} }

// filtered declares that the API omits unauthorized items from its response instead of failing.
func (a access) filtered(reason string) access {
	a.silentReason = reason
	return a
}

// public declares that the API needs no authorization.
func public(reason string) access { return access{publicReason: reason} }

// declared reports whether the API declares its authorization.
func (a access) declared() bool { return len(a.permissions) > 0 || a.publicReason != "" }

// String lists the declared permissions.
func (a access) String() string {
	if a.publicReason != "" {
		return "nothing: " + a.publicReason
	}
	var names []string
	for _, p := range a.permissions {
		names = append(names, p.String())
	}
	list := strings.Join(names, ", ")
	if a.silentReason != "" {
		list += ": " + a.silentReason
	}
	return list
}

// authorized reports whether the client has a permission on the named resource, and records a denial in the audit
// log. name is ignored for the cluster. It panics if the API does not declare the permission, which keeps the table
// accurate.
func (rq *Request) authorized(a permission, name string) bool {
	rq.checkDeclared(a)
	if rq.authorizer == nil {
		return true
	}
	r := a.on(name)
	d := rq.authorizer.Explain(rq.Image.ACLIndex(), rq.subject, a.op, r)
	if d.Allowed {
		rq.recordPermission(a, name)
	} else {
		rq.auditDenial(a, r.Name, d.ACL)
	}
	return d.Allowed
}

// hasPermission is like authorized, but records no denial. It is for checks whose failure does not fail the request:
// filtering a list, or trying the first of two sufficient permissions.
func (rq *Request) hasPermission(a permission, name string) bool {
	rq.checkDeclared(a)
	if rq.authorizer == nil {
		return true
	}
	allowed := rq.allows(a, name)
	if allowed {
		rq.recordPermission(a, name)
	}
	return allowed
}

func (rq *Request) allows(a permission, name string) bool {
	return rq.authorizer == nil || rq.authorizer.Allows(rq.Image.ACLIndex(), rq.subject, a.op, a.on(name))
}

// on returns the resource of the permission's type with the given name, which is ignored for the cluster.
func (a permission) on(name string) auth.Resource {
	if a.resource == auth.Cluster {
		name = auth.ClusterName
	}
	return auth.Resource{Type: a.resource, Name: name}
}

// operations returns the subset of the bit set all that the client may perform on a resource. The result is only
// informational, so APIs need not declare these checks.
func (rq *Request) operations(all int32, t auth.ResourceType, name string) int32 {
	if rq.authorizer == nil {
		return all
	}
	allowed := int32(0)
	for op := range auth.Operation(31) {
		if all>>op&1 != 0 && rq.allows(permission{op, t}, name) {
			allowed |= 1 << op
		}
	}
	return allowed
}

// authorizedForAny reports whether the client has a permission on any resource of its type.
func (rq *Request) authorizedForAny(a permission) bool {
	rq.checkDeclared(a)
	if rq.authorizer == nil || rq.authorizer.AllowsAny(rq.Image.ACLIndex(), rq.subject, a.op, a.resource) {
		return true
	}
	rq.auditDenial(a, anyResource, nil)
	return false
}

func (rq *Request) checkDeclared(a permission) {
	if !slices.Contains(rq.api.auth.permissions, a) {
		panic(fmt.Sprintf("BUG: API table entry of %v does not declare permission %v", rq.api.key, a))
	}
}

// currentSubject returns the connection's principal, groups and address for the authorizer. It allocates only after a
// login.
func (rq *Request) currentSubject() acl.Subject {
	c := rq.connection()
	if c.subject.Principal() != c.principal {
		addr, _ := netip.ParseAddrPort(rq.Conn.RemoteAddr().String()) // without an IP address, only host * matches
		c.subject = acl.NewSubject(c.principal, addr.Addr(), c.groups...).WithDenyIgnoringCase(c.denyIgnoresCase)
	}
	return c.subject
}

// deniedCode maps a resource type to its authorization error.
var deniedCode = map[auth.ResourceType]protocol.Error{
	auth.Topic:           protocol.ErrTopicAuthorizationFailed,
	auth.Group:           protocol.ErrGroupAuthorizationFailed,
	auth.Cluster:         protocol.ErrClusterAuthorizationFailed,
	auth.TransactionalID: protocol.ErrTransactionalIdAuthorizationFailed,
}

// check is like authorized, but returns the resource type's authorization error or nil.
func (rq *Request) check(a permission, name string) error {
	if rq.authorized(a, name) {
		return nil
	}
	return deniedCode[a.resource]
}

// checkAll is like check for several resources. It stops at the first denial.
func (rq *Request) checkAll(a permission, names []string) error {
	for _, name := range names {
		if err := rq.check(a, name); err != nil {
			return err
		}
	}
	return nil
}

// checkTopicID is like check for a topic ID. An ID that is not in the request's image fails with
// UNKNOWN_TOPIC_ID: a later lookup might find the topic, which would then be used without authorization.
func (rq *Request) checkTopicID(a permission, id metadata.TopicID) error {
	if rq.authorizer == nil {
		return nil
	}
	if t := rq.Image.TopicByID(id); t != nil {
		return rq.check(a, t.Name)
	}
	return protocol.ErrUnknownTopicId
}

// configPermissions holds the permission needed for the configs of each resource type.
type configPermissions struct{ topic, group, cluster permission }

var (
	describeConfigPermissions = configPermissions{
		toDescribeTopicConfigs, toDescribeGroupConfigs, toDescribeClusterConfigs,
	}
	alterConfigPermissions = configPermissions{
		toAlterTopicConfigs, toAlterGroupConfigs, toAlterClusterConfigs,
	}
)

// checkConfigs is like check for the configs of a resource. Unknown resource types pass and are rejected elsewhere.
func (rq *Request) checkConfigs(kind int8, name string, perms configPermissions) error {
	switch kind {
	case metadata.TopicResource:
		return rq.check(perms.topic, name)
	case metadata.GroupResource:
		return rq.check(perms.group, name)
	case metadata.BrokerResource, metadata.BrokerLoggerResource, metadata.ClientMetricsResource:
		return rq.check(perms.cluster, "")
	}
	return nil
}

// authError returns the error code and message if the client lacks a cluster permission, and otherwise 0 and nil.
func (rq *Request) authError(a permission) (int16, *string) {
	if rq.authorized(a, "") {
		return 0, nil
	}
	return protocol.CodeAndText(deniedCode[a.resource])
}

// connection is the broker's per-connection State. Only Start accesses it.
type connection struct {
	principal auth.Principal
	groups    []string        // of the principal, from its token; replaced, never modified
	account   *tenant.Account // nil before authentication, and for a trusted principal
	subject   acl.Subject     // cached by currentSubject

	denyIgnoresCase bool // see sasl.Identity

	software   software     // as reported in ApiVersions
	sasl       *saslSession // nil if the listener does not use SASL
	rejected   rejectedBatches
	groupWaits sharedTimeout
	tracked    trackedClient
}

// ownPrincipal names the broker's own process in the audit log. Only the kind of connection makes it a super user, so
// a client that logs in under this name gains nothing.
var ownPrincipal = auth.Principal{Type: "Broker", Name: "self"}

// ownAuthorizer authorizes the requests of the broker's own process.
var ownAuthorizer = &acl.Authorizer{SuperUsers: []auth.Principal{ownPrincipal}}

// Opened creates the state of a connection, and charges it to its principal unless that depends on SASL. It implements
// server.Handler, and fails if the principal has too many connections.
func (b *Broker) Opened(conn *server.Conn) error {
	if conn.IsInProcess() {
		conn.State = &connection{principal: ownPrincipal}
		return conn.SetPrincipal(ownPrincipal.String(), nil)
	}
	c := b.newConnection(conn)
	conn.State = c
	if c.sasl != nil {
		return nil
	}
	return b.assignTenant(conn, c)
}

// newConnection returns the state of a new connection. If a client certificate authenticated it, the
// login is recorded in the audit log.
func (b *Broker) newConnection(conn *server.Conn) *connection {
	c := &connection{principal: auth.Anonymous}
	if len(b.SASL) > 0 && b.SASL[conn.Listener()] != nil {
		c.sasl = &saslSession{server: b.SASL[conn.Listener()]}
	}
	if name, ok := conn.CertificatePrincipal(); ok {
		c.principal.Name = name
		b.audit.Info("authentication succeeded", "principal", c.principal.String(),
			"address", conn.RemoteAddr().String(), "listener", conn.Listener(), "mechanism", "mTLS")
	}
	return c
}

// connection returns the state of the request's connection.
func (rq *Request) connection() *connection { return rq.Conn.State.(*connection) }
