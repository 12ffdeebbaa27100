package broker

import (
	"context"
	"log/slog"

	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// maxAuditedName is longer than the values that the audit log keeps.
const maxAuditedName = 513

// anyResource stands for the name in a denial of all resources of a type.
const anyResource = "<any>"

// auditDenial records a denial, with the DENY that matched or else an ACL that would allow the operation.
func (rq *Request) auditDenial(a permission, name string, deny *acl.ACL) {
	if len(name) > maxAuditedName { // a request can repeat the denial of one long name for each of its partitions
		name = name[:maxAuditedName]
	}
	if !rq.hasNotedDenial { // one is enough to show a lockout, and a request can have thousands
		rq.hasNotedDenial = true
		rq.noteDenial(a, name, deny)
	}
	audit := rq.broker.audit
	if !audit.Enabled(context.Background(), slog.LevelInfo) {
		return
	}
	principal := rq.subject.Principal().String()
	key, rule := "denied_by", deny
	if deny == nil {
		key, rule = "missing_acl", &acl.ACL{
			Type: a.resource, Name: name, Pattern: acl.Literal, Principal: principal, Host: acl.Wildcard,
			Operation: a.op, Permission: acl.Allow,
		}
	}
	audit.Info("authorization denied", "principal", principal, "client", rq.ClientID(),
		"address", rq.Conn.RemoteAddr().String(), "api", rq.api.key.String(), "operation", a.op.String(),
		"resource", a.resource.String()+":"+name, key, rule.String())
}
