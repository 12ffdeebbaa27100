package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/security/quota"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newQuota() *cobra.Command {
	return commandGroup("quota", "Set, list and remove client quotas", newQuotaSet(), newQuotaList(), newQuotaUnset())
}

var quotaEntityTypes = []string{quota.UserType, quota.ClientIDType, quota.IPType}

// addQuotaEntityFlags adds --user, --client-id and --ip, each with a flag for its default.
func addQuotaEntityFlags(cmd *cobra.Command) {
	for _, kind := range quotaEntityTypes {
		cmd.Flags().String(kind, "", "select the "+kind+" `NAME`")
		cmd.Flags().Bool("default-"+kind, false, "select the default for each "+kind+" without a quota of its own")
		cmd.MarkFlagsMutuallyExclusive(kind, "default-"+kind)
	}
}

// quotaEntity returns the entity that the flags select.
func quotaEntity(cmd *cobra.Command) (entity kadm.ClientQuotaEntity) {
	for _, kind := range quotaEntityTypes {
		if cmd.Flags().Changed(kind) {
			name, _ := cmd.Flags().GetString(kind)
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: &name})
		} else if isDefault, _ := cmd.Flags().GetBool("default-" + kind); isDefault {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind})
		}
	}
	return entity
}

func newQuotaSet() *cobra.Command {
	return newQuotaAlter(&cobra.Command{
		Use:   "set KEY=VALUE...",
		Short: "Set quotas of a user, client ID or IP address",
		Long: `Set quotas. Each applies per broker. The keys for a user, a client ID or both are:

  producer_byte_rate        bytes per second, such as 10MB
  consumer_byte_rate        bytes per second
  request_percentage        percent of one core spent on the client's requests
  controller_mutation_rate  partitions created or deleted per second

The key for an IP address is connection_creation_rate, in connections per second.`,
		Example: `  jocko quota set --user alice producer_byte_rate=10MB consumer_byte_rate=20MB
  jocko quota set --default-ip connection_creation_rate=100`,
		Args: requireArgs("KEY=VALUE"),
	}, client.ParseQuota)
}

func newQuotaUnset() *cobra.Command {
	return newQuotaAlter(&cobra.Command{
		Use:     "unset KEY...",
		Short:   "Remove quotas of a user, client ID or IP address",
		Example: "  jocko quota unset --user alice producer_byte_rate",
		Args:    requireArgs("KEY"),
	}, func(key string) (kadm.AlterClientQuotaOp, error) {
		return kadm.AlterClientQuotaOp{Key: key, Remove: true}, nil
	})
}

// quotaChange is what `quota set` and `quota unset` print with --format json.
type quotaChange struct {
	Entity map[string]*string `json:"entity"` // names by entity type; null is the default
	Result string             `json:"result"` // altered or valid
}

// newQuotaAlter sets up cmd to alter one entity's quotas; parse converts each argument to an operation.
func newQuotaAlter(cmd *cobra.Command, parse func(string) (kadm.AlterClientQuotaOp, error)) *cobra.Command {
	var conn connection
	var format outputFormat
	var dryRun bool
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		entry := kadm.AlterClientQuotaEntry{Entity: quotaEntity(cmd)}
		if entry.Entity == nil {
			return usagef("select an entity with --user, --client-id, --ip or one of their defaults")
		}
		for _, arg := range args {
			op, err := parse(arg)
			if err != nil {
				return &usageError{err}
			}
			entry.Ops = append(entry.Ops, op)
		}
		if err := client.CheckQuotaChange(entry); err != nil {
			return &usageError{err}
		}
		alter := func(ctx context.Context, adm client.Client) (quotaChange, error) {
			entity := client.QuotaEntityNames(entry.Entity)
			if dryRun {
				return quotaChange{entity, resultValid}, client.ValidateQuotas(ctx, adm, entry)
			}
			return quotaChange{entity, "altered"}, client.AlterQuotas(ctx, adm, entry)
		}
		return query(cmd, &conn, format, alter, func(out io.Writer, c quotaChange) error {
			_, err := fmt.Fprintf(out, "quotas of %s %s\n", formatQuotaEntity(c.Entity), describeResult(c.Result, "altered"))
			return err
		})
	}
	addQuotaEntityFlags(cmd)
	addDryRunFlag(cmd, &dryRun)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// formatQuotaEntity formats names by entity type. A nil name is the default.
func formatQuotaEntity(entity map[string]*string) string {
	var parts []string
	for _, kind := range quotaEntityTypes {
		if name, ok := entity[kind]; ok {
			parts = append(parts, quota.FormatComponent(kind, name, oneLine))
		}
	}
	return strings.Join(parts, ",")
}

func newQuotaList() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List quotas",
		Example: "  jocko quota list\n  jocko quota list --user alice",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var filter []kadm.DescribeClientQuotaComponent
			for _, c := range quotaEntity(cmd) {
				match := kmsg.QuotasMatchTypeExact
				if c.Name == nil {
					match = kmsg.QuotasMatchTypeDefault
				}
				filter = append(filter, kadm.DescribeClientQuotaComponent{Type: c.Type, MatchName: c.Name, MatchType: match})
			}
			list := func(ctx context.Context, adm client.Client) ([]client.Quotas, error) {
				described, err := adm.DescribeClientQuotas(ctx, false, filter)
				return client.SummarizeQuotas(described), err
			}
			return queryPartial(cmd, &conn, format, list, printQuotas)
		},
	}
	addQuotaEntityFlags(cmd)
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printQuotas(out io.Writer, list []client.Quotas) error {
	var rows [][]string
	for _, q := range list {
		for key, value := range q.Quotas {
			rows = append(rows, []string{formatQuotaEntity(q.Entity), key, strconv.FormatFloat(value, 'f', -1, 64)})
		}
	}
	slices.SortFunc(rows, slices.Compare)
	return writeTable(out, []string{"ENTITY", "QUOTA", "VALUE"}, rows)
}
