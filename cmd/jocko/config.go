package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newConfig() *cobra.Command {
	cmd := commandGroup("config",
		"Describe and change the configs of topics, brokers, groups and client metrics",
		newConfigDescribe(), newConfigGet(), newConfigSet(), newConfigUnset())
	cmd.Long = cmd.Short + `.

TYPE NAME selects the resource: topic NAME, broker ID, broker-logger ID, group NAME or
client-metrics NAME. The type cluster takes no name and holds the defaults for all brokers.`
	return cmd
}

// parseResource parses TYPE [NAME] from the start of args and returns the remaining arguments.
func parseResource(args []string) (client.ConfigResource, []string, error) {
	if len(args) == 0 {
		return client.ConfigResource{}, nil, usagef("missing resource: TYPE NAME")
	}
	kind, ok := client.ConfigKinds[args[0]]
	if !ok {
		return client.ConfigResource{}, nil, usagef("unknown type %q: want one of %s", args[0],
			strings.Join(resourceTypeNames(), ", "))
	}
	if args[0] == "cluster" {
		return client.ConfigResource{Kind: kind, Name: ""}, args[1:], nil
	}
	if len(args) == 1 || args[1] == "" || strings.Contains(args[1], "=") {
		return client.ConfigResource{}, nil, usagef("%s needs a name", args[0])
	}
	return client.ConfigResource{Kind: kind, Name: args[1]}, args[2:], nil
}

func resourceTypeNames() []string {
	var names []string
	for w := range client.ConfigKinds {
		names = append(names, w)
	}
	slices.Sort(names)
	return names
}

// completeResource completes the resource type, then the topic name, then the config keys.
func completeResource(conn *connection, suffix string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion,
		cobra.ShellCompDirective,
	) {
		none := cobra.ShellCompDirectiveNoFileComp
		if len(args) == 0 {
			return filterByPrefix(prefix, nil, resourceTypeNames()), none
		}
		r, given, err := parseResource(args)
		if err != nil {
			if len(args) == 1 && args[0] == "topic" {
				return filterByPrefix(prefix, nil, conn.topicNames(cmd.Context())), none
			}
			return nil, none
		}
		if suffix != "" {
			none |= cobra.ShellCompDirectiveNoSpace
		}
		return filterByPrefix(prefix, given, conn.configKeys(cmd.Context(), r, suffix)), none
	}
}

// configKeys returns the resource's config keys with suffix appended, or nil if the cluster does not respond within
// completionTimeout.
func (c *connection) configKeys(
	ctx context.Context,
	r client.ConfigResource,
	suffix string,
) []string {
	var keys []string
	quick := c.forCompletion()
	_ = quick.admin(ctx, func(ctx context.Context, adm client.Client) error {
		found, err := client.DescribeConfigs(ctx, adm, []client.ConfigResource{r}, nil, false)
		for _, d := range found {
			for _, e := range d.Configs {
				keys = append(keys, e.Key+suffix)
			}
		}
		return err
	})
	return keys
}

// changeConfigs implements both `config set` and `config unset`.
func changeConfigs(
	cmd *cobra.Command,
	conn *connection,
	format outputFormat,
	r client.ConfigResource,
	changes []client.ConfigChange,
	consent consent,
) error {
	send := func(ctx context.Context, adm client.Client, validateOnly bool) error {
		failed, err := client.AlterConfigs(ctx, adm, []client.ConfigResource{r}, changes, validateOnly)
		if err != nil {
			return err
		}
		for _, err := range failed {
			return fmt.Errorf("%s: %w", r, err)
		}
		return nil
	}
	describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
		if err := send(ctx, adm, true); err != nil || !warnOfDeletions(ctx, adm, w, r, changes, isInScript(cmd)) {
			return "", err
		}
		return deletingChangePrompt, nil
	}
	if client.AffectsRetention(changes) {
		if err := consent.requireOnCluster(cmd, conn, describeLoss); err != nil {
			return err
		}
	}
	alter := func(ctx context.Context, adm client.Client) (configResult, error) {
		// --yes skips the prompt. The user still gets the warning about the backup, because there is a day in which to undo the change.
		var inBackup string
		if r.Kind == kmsg.ConfigResourceTypeBroker && consent.yes && !consent.dryRun && slices.ContainsFunc(changes, isBackupRetention) {
			_, inBackup = client.PredictDefaultDeletions(ctx, adm, r.Name, changes)
		}
		if err := send(ctx, adm, consent.dryRun); err != nil {
			return configResult{}, err
		}
		if inBackup != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "Warning: in the online backup, %s\n", inBackup)
		}
		if r.Kind == kmsg.ConfigResourceTypeBroker {
			warnOfUnknownBrokerKeys(cmd.ErrOrStderr(), changes)
		}
		if consent.dryRun {
			warnOfDeletions(ctx, adm, cmd.ErrOrStderr(), r, changes, false)
		}
		return newConfigResult(r, changes, consent.dryRun), nil
	}
	return query(cmd, conn, format, alter, func(out io.Writer, result configResult) error {
		_, err := fmt.Fprintf(out, "%s %s\n", escapeLine(r.String()), describeResult(result.Result, "altered"))
		return err
	})
}

func isBackupRetention(c client.ConfigChange) bool { return c.Key == config.BackupRetentionMs.Name }

// warnOfUnknownBrokerKeys writes a warning for each broker config that is being set and that Jocko does not know. Brokers accept
// any key, as in Kafka, where a plugin may read it. A mistyped key would therefore be stored silently, and have no effect.
func warnOfUnknownBrokerKeys(w io.Writer, changes []client.ConfigChange) {
	for _, c := range changes {
		if advice := config.ExplainUnknownBrokerKey(c.Key); advice != "" && c.Op != kmsg.IncrementalAlterConfigOpDelete {
			fmt.Fprintf(w, "Warning: %s has no effect on a Jocko broker. %s\n", oneLine(c.Key), advice)
		}
	}
}

// configResult is what `config set` and `config unset` print with --format json.
type configResult struct {
	Type    string            `json:"type"`
	Name    string            `json:"name"`
	Result  string            `json:"result"` // altered or valid
	Changes []configOperation `json:"changes"`
}

type configOperation struct {
	Op    string `json:"op"` // set, delete, append or subtract
	Key   string `json:"key"`
	Value string `json:"value,omitempty"`
}

func newConfigResult(r client.ConfigResource, changes []client.ConfigChange, dryRun bool) configResult {
	result := configResult{Type: r.TypeName(), Name: r.Name, Result: "altered"}
	if dryRun {
		result.Result = resultValid
	}
	for _, c := range changes {
		value := redact.Text(c.Value)
		if r.Kind == kmsg.ConfigResourceTypeBroker && value != "" {
			value = config.BrokerKey(c.Key).Redact(c.Value)
		}
		result.Changes = append(result.Changes, configOperation{strings.ToLower(c.Op.String()), c.Key, value})
	}
	return result
}
