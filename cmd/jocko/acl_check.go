package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// aclDecision is one result of acl check, as printed with --format json.
type aclDecision struct {
	Allowed      bool             `json:"allowed"`
	Operation    string           `json:"operation"`
	ResourceType string           `json:"resource_type"`
	ResourceName string           `json:"resource_name"`
	Reason       string           `json:"reason"`
	ACL          *client.ACLEntry `json:"acl,omitempty"` // the ACL that decided
}

// aclCheck holds the flags of acl check.
type aclCheck struct {
	aclFlags
	format          outputFormat
	principal, host string
	memberOf        []string
	usesKerberos    bool
}

func newACLCheck() *cobra.Command {
	var conn connection
	var c aclCheck
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Explain whether a principal may perform an operation",
		Long: `Evaluate the cluster's ACLs for a principal as the broker does, and print the ACL or rule that
decides. The exit code is 0 if every operation is allowed, and 1 otherwise.`,
		Example: "  jocko acl check --principal alice --operation read,write --topic orders",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ops, err := c.parseOperations()
			addr, addrErr := netip.ParseAddr(c.host)
			switch {
			case err != nil:
				return err
			case c.principal == "" || ops == nil:
				return usagef("--principal and --operation are required")
			case c.resources() == nil:
				return errNoResource
			case c.host != "" && addrErr != nil:
				return usagef("--host %s: want an IP address", c.host)
			}
			return conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				subject := acl.NewSubject(client.ParsePrincipal(c.principal), addr, c.memberOf...)
				return c.run(ctx, cmd, adm, subject.WithDenyIgnoringCase(c.usesKerberos), ops)
			})
		},
	}
	cmd.Flags().StringVar(&c.principal, "principal", "", "user name or TYPE:NAME of the `PRINCIPAL` to check")
	cmd.Flags().StringArrayVar(&c.memberOf, "member-of", nil, "`NAME` of a group in the user's OAuth token; may be repeated")
	cmd.Flags().BoolVar(&c.usesKerberos, "kerberos", false, "the user logs in with Kerberos, so a deny matches the name in any letter case")
	cmd.Flags().StringVar(&c.host, "host", "", "the client's IP `ADDRESS`; without it, ACLs for specific hosts do not apply")
	c.addFlags(cmd)
	conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *aclCheck) run(ctx context.Context, cmd *cobra.Command, adm client.Client, s acl.Subject, ops []auth.Operation) error {
	acls, err := client.DescribeACLs(ctx, adm,
		acl.Filter{Type: acl.Any, Pattern: acl.Any, Operation: acl.Any, Permission: acl.Any})
	if err != nil {
		return err
	}
	authorizer, known, err := client.DescribeAuthorizer(ctx, adm)
	if err != nil {
		return err
	}
	if !known {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning: cannot read super.users and allow.everyone.if.no.acl.found; assuming their defaults")
	}
	if c.host == "" && slices.ContainsFunc(acls, func(a acl.ACL) bool {
		return a.Host != acl.Wildcard && (s.Is(auth.ParsePrincipal(a.Principal)) || a.Principal == acl.AnyUser)
	}) {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning: some of this principal's ACLs depend on its address; add --host")
	}
	if c.memberOf == nil && slices.ContainsFunc(acls, func(a acl.ACL) bool {
		return auth.ParsePrincipal(a.Principal).Type == auth.GroupType
	}) {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning: some ACLs apply to groups; add --member-of if the user has any")
	}
	if name := s.Principal().String(); !c.usesKerberos && slices.ContainsFunc(acls, func(a acl.ACL) bool {
		return a.Permission == acl.Deny && a.Principal != name && strings.EqualFold(a.Principal, name)
	}) {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning: a deny has this name in another letter case; add --kerberos if the user logs in with Kerberos")
	}
	index := acl.NewIndex(acls...)
	var decisions []aclDecision
	var text strings.Builder
	for _, r := range c.resources() {
		for _, op := range ops {
			d := authorizer.Explain(index, s, op, r)
			decision := aclDecision{d.Allowed, op.String(), r.Type.String(), r.Name, d.Reason.String(), nil}
			if d.ACL != nil {
				decision.ACL = new(client.NewACLEntry(*d.ACL))
			}
			if !d.Allowed {
				err = errDenied
			}
			decisions = append(decisions, decision)
			text.WriteString(explainDecision(s.Principal(), op, r, d))
		}
	}
	if c.format.json() {
		return errors.Join(writeJSON(cmd.OutOrStdout(), decisions), err)
	}
	_, printErr := fmt.Fprint(cmd.OutOrStdout(), text.String())
	return errors.Join(printErr, err)
}

var errDenied = errors.New("access is denied")

// explainDecision describes a decision and, if an ACL is missing, the command that creates it.
func explainDecision(p auth.Principal, op auth.Operation, r auth.Resource, d acl.Decision) string {
	verdict := "denied"
	if d.Allowed {
		verdict = "allowed"
	}
	text := fmt.Sprintf("%v on %v %s is %s: %v\n", op, r.Type, oneLine(r.Name), verdict, d.Reason)
	if d.ACL != nil {
		return text + "  " + escapeLine(d.ACL.String()) + "\n"
	}
	if d.Allowed {
		return text
	}
	resource := "--cluster"
	for _, f := range resourceFlags {
		if f.kind == r.Type {
			resource = "--" + f.name + " " + client.ShellQuote(r.Name)
		}
	}
	return text + fmt.Sprintf("  to allow it: jocko acl create --allow-principal %s --operation %s %s\n",
		client.ShellQuote(p.String()), strings.ToLower(op.String()), resource)
}
