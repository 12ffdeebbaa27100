package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// aclFilter holds the flags that select existing ACLs.
type aclFilter struct {
	aclFlags
	principal, host, permission, pattern string
}

// addFlags adds the filter's flags. pattern is the default of --resource-pattern-type.
func (f *aclFilter) addFlags(cmd *cobra.Command, pattern string) {
	f.aclFlags.addFlags(cmd)
	cmd.Flags().StringVar(&f.principal, "principal", "", "only the ACLs of `PRINCIPAL`")
	cmd.Flags().StringVar(&f.host, "host", "", "only the ACLs whose host is `ADDRESS`")
	cmd.Flags().StringVar(&f.permission, "permission", "any", "`TYPE`: allow, deny or any")
	cmd.Flags().StringVar(&f.pattern, "resource-pattern-type", pattern,
		"`TYPE`: literal, prefixed, any (both), or match (every ACL that applies to the name)")
}

// filters returns a filter for each combination of resource and operation. Without flags, it selects all ACLs.
func (f *aclFilter) filters() (filters []acl.Filter, err error) {
	permission, err := kmsg.ParseACLPermissionType(f.permission)
	if err != nil {
		return nil, usagef("--permission %s: want allow, deny or any", f.permission)
	}
	pattern, err := kmsg.ParseACLResourcePatternType(f.pattern)
	if err != nil {
		return nil, usagef("--resource-pattern-type %s: want literal, prefixed, any or match", f.pattern)
	}
	base := acl.Filter{Type: acl.Any, Pattern: acl.PatternType(pattern), Permission: acl.Permission(permission)}
	if f.principal != "" {
		base.Principal = new(client.ParsePrincipal(f.principal).String())
	}
	if f.host != "" {
		base.Host = &f.host
	}
	ops, err := f.parseOperations()
	if ops == nil {
		ops = []auth.Operation{acl.Any}
	}
	for _, base.Operation = range ops {
		if f.resources() == nil {
			filters = append(filters, base)
		}
		for _, r := range f.resources() {
			filter := base
			filter.Type, filter.Name = r.Type, &r.Name
			filters = append(filters, filter)
		}
	}
	return filters, err
}

func newACLList() *cobra.Command {
	var conn connection
	var format outputFormat
	var filter aclFilter
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List ACLs",
		Example: "  jocko acl list\n  jocko acl list --topic orders --principal alice",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			filters, err := filter.filters()
			if err != nil {
				return err
			}
			list := func(ctx context.Context, adm client.Client) ([]client.ACLEntry, error) {
				acls, err := client.DescribeACLs(ctx, adm, filters...)
				return aclEntries(acls), err
			}
			return queryPartial(cmd, &conn, format, list, printACLs)
		},
	}
	filter.addFlags(cmd, "match")
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func newACLDelete() *cobra.Command {
	var conn connection
	var format outputFormat
	var filter aclFilter
	var consent consent
	var all bool
	cmd := &cobra.Command{
		Use:     "delete",
		Aliases: []string{"remove"},
		Short:   "Delete the ACLs that match a filter, and print them",
		Example: "  jocko acl delete --principal alice --topic orders\n  jocko acl delete --principal alice --dry-run",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			filters, err := filter.filters()
			if err != nil {
				return err
			}
			if filter.principal == "" && filter.resources() == nil && !all {
				return usagef("give --principal or a resource, or --all to select the ACLs of every principal and resource")
			}
			describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
				acls, err := client.PlanACLDeletions(ctx, adm, filters...)
				if err != nil || len(acls) == 0 {
					return "", err
				}
				return fmt.Sprintf("Delete %s?", count(len(acls), "ACL")), printACLs(w, aclEntries(acls))
			}
			if err := consent.confirmOnCluster(cmd, &conn, describeLoss); err != nil {
				return err
			}
			action := client.DeleteACLs
			if consent.dryRun {
				action = client.PlanACLDeletions
			}
			return conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				acls, err := action(ctx, adm, filters...)
				if err != nil && acls == nil {
					return err
				}
				return errors.Join(printResult(cmd.OutOrStdout(), format, aclEntries(acls), printACLs), err)
			})
		},
	}
	filter.addFlags(cmd, "any")
	cmd.Flags().BoolVar(&all, "all", false, "allow a filter without a principal or resource")
	consent.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
