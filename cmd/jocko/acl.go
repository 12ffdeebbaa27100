package main

import (
	"errors"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newACL() *cobra.Command {
	return commandGroup("acl", "Create, list, delete and check ACLs",
		newACLCreate(), newACLList(), newACLDelete(), newACLCheck())
}

// aclFlags holds the flags that select resources and operations.
type aclFlags struct {
	names      map[auth.ResourceType]*[]string
	cluster    bool
	operations []string
}

// resourceFlags are the flags that name resources, as in kafka-acls.
var resourceFlags = []struct {
	kind       auth.ResourceType
	name, help string
}{
	{auth.Topic, "topic", "topic `NAME`, or * for all"},
	{auth.Group, "group", "group `ID`, or * for all"},
	{auth.TransactionalID, "transactional-id", "transactional `ID`, or * for all"},
	{auth.DelegationToken, "delegation-token", "delegation token `ID`, or * for all"},
	{auth.User, "user-principal", "`PRINCIPAL` whose delegation tokens may be created or described"},
}

func (f *aclFlags) addFlags(cmd *cobra.Command) {
	f.names = make(map[auth.ResourceType]*[]string)
	for _, r := range resourceFlags {
		f.names[r.kind] = cmd.Flags().StringArray(r.name, nil, r.help)
	}
	cmd.Flags().BoolVar(&f.cluster, "cluster", false, "the cluster resource")
	cmd.Flags().StringSliceVar(&f.operations, "operation", nil,
		"`NAME` of an operation, such as read, write, create, describe or all; comma separated")
	completeValues(cmd, "operation", "all", "read", "write", "create", "delete", "alter", "describe", "cluster-action",
		"describe-configs", "alter-configs", "idempotent-write", "create-tokens", "describe-tokens")
}

func (f *aclFlags) resources() (resources []auth.Resource) {
	for _, r := range resourceFlags {
		for _, name := range *f.names[r.kind] {
			if r.kind == auth.User && name != acl.Wildcard {
				name = client.ParsePrincipal(name).String()
			}
			resources = append(resources, auth.Resource{Type: r.kind, Name: name})
		}
	}
	if f.cluster {
		resources = append(resources, auth.Resource{Type: auth.Cluster, Name: auth.ClusterName})
	}
	return resources
}

func (f *aclFlags) parseOperations() (ops []auth.Operation, err error) {
	for _, name := range f.operations {
		op, err := kmsg.ParseACLOperation(name)
		if err != nil || op == kmsg.ACLOperationAny {
			return nil, usagef("--operation %s: no such operation", name)
		}
		ops = append(ops, auth.Operation(op))
	}
	return ops, nil
}

// aclEntries converts ACLs for printing. The result is not nil.
func aclEntries(acls []acl.ACL) []client.ACLEntry {
	entries := []client.ACLEntry{}
	for _, a := range acls {
		entries = append(entries, client.NewACLEntry(a))
	}
	return entries
}

func printACLs(out io.Writer, entries []client.ACLEntry) error {
	var rows [][]string
	for _, e := range entries {
		rows = append(rows, []string{
			oneLine(e.Principal), e.Permission, e.Operation, e.ResourceType, oneLine(e.ResourceName), e.PatternType, oneLine(e.Host),
		})
	}
	return writeTable(out, []string{"PRINCIPAL", "PERMISSION", "OPERATION", "TYPE", "NAME", "PATTERN", "HOST"}, rows)
}

// errNoResource is the usage error of a command that needs a resource.
var errNoResource = &usageError{errors.New("select a resource with --topic, --group, --transactional-id or --cluster")}
