package main

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// aclCreate holds the flags of acl create.
type aclCreate struct {
	aclFlags
	allow, deny, hosts           []string
	prefixed, producer, consumer bool
}

func newACLCreate() *cobra.Command {
	var conn connection
	var format outputFormat
	var c aclCreate
	var dryRun bool
	cmd := &cobra.Command{
		Use:     "create",
		Aliases: []string{"add"},
		Short:   "Create ACLs",
		Long: `Create an ACL for each combination of principal, resource, operation and host. Flags may be repeated.
A principal is a user name, TYPE:NAME, or * for every user. A DENY takes precedence over any ALLOW.

--producer grants WRITE, DESCRIBE and CREATE on the topics, and WRITE and DESCRIBE on the
transactional IDs. --consumer grants READ and DESCRIBE on the topics, and READ on the groups.`,
		Example: `  jocko acl create --allow-principal alice --producer --topic orders
  jocko acl create --allow-principal bob --consumer --topic orders --group billing
  jocko acl create --deny-principal '*' --operation all --topic payroll. --prefixed --host 10.1.0.0/16`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			acls, err := c.acls()
			if err != nil {
				return err
			}
			hasGroup := slices.ContainsFunc(acls, func(a acl.ACL) bool { return a.Type == auth.Group })
			if c.consumer && len(c.allow) > 0 && !hasGroup {
				conn.warnOnce("without --group, these ACLs do not let a consumer join a consumer group")
			}
			return conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				if dryRun {
					if err := client.CheckCreateACLs(ctx, adm, acls); err != nil {
						return err
					}
					return printResult(cmd.OutOrStdout(), format, aclEntries(acls), printACLs)
				}
				created, err := client.CreateACLs(ctx, adm, acls)
				if created == nil {
					return err
				}
				return errors.Join(printResult(cmd.OutOrStdout(), format, aclEntries(created), printACLs), err)
			})
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&c.allow, "allow-principal", nil, "allow `PRINCIPAL`")
	f.StringArrayVar(&c.deny, "deny-principal", nil, "deny `PRINCIPAL`")
	f.StringArrayVar(&c.hosts, "host", []string{acl.Wildcard}, "client IP `ADDRESS` or CIDR block")
	f.BoolVar(&c.prefixed, "prefixed", false, "match all resources whose names begin with the given ones")
	f.BoolVar(&c.producer, "producer", false, "add the operations that a producer needs")
	f.BoolVar(&c.consumer, "consumer", false, "add the operations that a consumer needs")
	addDryRunFlag(cmd, &dryRun)
	c.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// acls returns the ACLs that the flags describe.
func (c *aclCreate) acls() (acls []acl.ACL, err error) {
	given, err := c.parseOperations()
	switch {
	case err != nil:
		return nil, err
	case len(c.allow)+len(c.deny) == 0:
		return nil, usagef("--allow-principal or --deny-principal is missing")
	case c.resources() == nil:
		return nil, errNoResource
	}
	for _, r := range c.resources() {
		ops := slices.Clone(given)
		if c.producer {
			ops = append(ops, client.ProducerOperations[r.Type]...)
		}
		if c.consumer {
			ops = append(ops, client.ConsumerOperations[r.Type]...)
		}
		if len(ops) == 0 {
			return nil, usagef("no operation for %v %s: add --operation, --producer or --consumer", r.Type, r.Name)
		}
		slices.Sort(ops)
		a := acl.ACL{Type: r.Type, Name: r.Name, Pattern: acl.Literal}
		if c.prefixed && r.Type != auth.Cluster {
			a.Pattern = acl.Prefixed
		}
		for _, a.Operation = range slices.Compact(ops) {
			acls = append(acls, c.forEachClient(a)...)
		}
	}
	for _, a := range acls {
		if err := client.CheckCanMatch(a); err != nil {
			return nil, &usageError{err}
		}
	}
	return acls, nil
}

// forEachClient returns a copy of a for each principal and host.
func (c *aclCreate) forEachClient(a acl.ACL) (acls []acl.ACL) {
	for i, principal := range slices.Concat(c.allow, c.deny) {
		a.Principal, a.Permission = client.ParsePrincipal(principal).String(), acl.Allow
		if i >= len(c.allow) {
			a.Permission = acl.Deny
		}
		for _, a.Host = range c.hosts {
			acls = append(acls, a)
		}
	}
	return acls
}
