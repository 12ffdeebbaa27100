package registry

import (
	"net/netip"
	"strings"

	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

func clientOf(req *protocol.CallSchemaRegistryRequest) acl.Subject {
	address, _ := netip.ParseAddrPort(req.Address) // without an IP address, only host * matches
	return acl.NewSubject(auth.ParsePrincipal(req.Principal), address.Addr(), req.Groups...).WithDenyIgnoringCase(req.DenyIgnoresCase)
}

// resourceOf returns the resource whose ACLs apply to a subject. That is topic T for T-key and T-value, the topic of the
// same name for any other subject, and the cluster for none.
func resourceOf(subject string) auth.Resource {
	if subject == "" {
		return auth.Resource{Type: auth.Cluster, Name: auth.ClusterName}
	}
	topic, isValue := strings.CutSuffix(subject, "-value")
	if !isValue {
		topic = strings.TrimSuffix(subject, "-key")
	}
	return auth.Resource{Type: auth.Topic, Name: topic}
}

func (c *call) decide(op auth.Operation, subject string) acl.Decision {
	o := &c.registry.opt
	if o.Authorizer == nil || c.request.IsTrusted {
		return acl.Decision{Allowed: true}
	}
	return o.Authorizer.Explain(o.Store.Image().ACLIndex(), c.client, op, resourceOf(subject))
}

func (c *call) mayDescribe(subject string) bool { return c.decide(auth.Describe, subject).Allowed }

// authorize returns an error, and records it in the audit log, unless the client may perform op on a subject.
func (c *call) authorize(op auth.Operation, subject string) error {
	d := c.decide(op, subject)
	if d.Allowed {
		return nil
	}
	r := resourceOf(subject)
	key, rule := "denied_by", d.ACL
	if rule == nil {
		key = "missing_acl"
		rule = &acl.ACL{
			Type: r.Type, Name: r.Name, Pattern: acl.Literal, Principal: c.request.Principal, Host: acl.Wildcard,
			Operation: op, Permission: acl.Allow,
		}
	}
	resource := r.Type.String() + ":" + r.Name
	c.registry.opt.Audit.Info("authorization denied", "principal", c.request.Principal, "address", c.request.Address,
		"api", c.route.pattern, "operation", op.String(), "resource", resource, key, rule.String())
	if op != auth.Describe { // consoles poll for schemas that their users may not see
		denial := clients.Rejection{Kind: health.AccessDenied, User: c.client.Principal().Name, Address: clients.ParseAddress(c.request.Address)}
		denial.ExplainDenial(op, r, d.ACL != nil)
		denial.Reason += ", at the schema registry"
		c.registry.opt.Lockouts.NoteRejection(denial)
	}
	return forbidden.errorf("%s is denied the operation %v on %s.", c.request.Principal, op, resource)
}

func (c *call) authorizeRoute() error {
	if c.route.needs == noOperation {
		return nil
	}
	return c.authorize(c.route.needs, c.subject)
}

// mayRead reports whether the client may describe one of the versions, or a version that refers to one. A schema cannot
// be used without its references, so its topic's ACLs extend to them.
func (c *call) mayRead(s *state, versions ...*version) bool {
	seen := make(map[*version]bool)
	for queue := [][]*version{versions}; len(queue) > 0; queue = queue[1:] {
		for _, v := range queue[0] {
			if c.mayDescribe(v.subject) {
				return true
			}
			if referrers := s.referrers[v.key()]; referrers != nil && !seen[v] {
				seen[v] = true
				queue = append(queue, referrers)
			}
		}
	}
	return false
}

// logChange records a change of the request's subject, or of the global settings.
func (c *call) logChange(message string, fields ...any) {
	logger := c.registry.opt.Changes.With("principal", c.request.Principal, "address", c.request.Address)
	if c.subject != "" {
		logger = logger.With("subject", c.subject)
	}
	logger.Info(message, fields...)
}
