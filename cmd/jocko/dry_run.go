package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// dryRunHelp is the text of `jocko help dry-run`.
const dryRunHelp = `Every command that changes a cluster or a file takes --dry-run. It prints what the command would do,
changes nothing, and exits with 1 if the command would be rejected. With --json, the result of a change
is "planned", or "valid" if the cluster has validated the request itself.

The cluster itself validates changes of topics, configs, quotas, features and mirrors, and plans
moves and repairs. For other changes, the command checks that the affected resources exist and are
in a suitable state, and that you have the permissions. A dry run needs DESCRIBE on the resources
that it checks.

A command can still fail after a successful dry run. A dry run cannot foresee a later change of the
cluster, a full disk, or an exceeded quota or limit. It also cannot check permissions on
transactional IDs and delegation tokens, because brokers do not report them.

Two commands are dry runs by default, and need --execute: jocko group reset-offsets, as in Kafka, and
jocko cluster recover. --yes does not replace --execute.`

// newDryRunHelp returns a help topic, which is not runnable.
func newDryRunHelp() *cobra.Command {
	return &cobra.Command{Use: "dry-run", Short: "What --dry-run checks", Long: dryRunHelp}
}

const dryRunFlag = "dry-run"

// addDryRunFlag adds --dry-run, which every command that changes state has. With it, the command must change nothing,
// print what it would do, and fail if that would be rejected. If it succeeds, a note on stderr follows its output.
func addDryRunFlag(cmd *cobra.Command, dryRun *bool) {
	cmd.Flags().BoolVar(dryRun, dryRunFlag, false, "check and show what would be done without changing anything")
	cmd.PostRun = func(cmd *cobra.Command, _ []string) {
		if *dryRun && !selectsJSON(cmd) {
			fmt.Fprintln(cmd.ErrOrStderr(), "Nothing was changed: omit --dry-run to apply this.")
		}
	}
}

// addExecuteFlag adds --execute and --dry-run to a command that is a dry run by default.
func addExecuteFlag(cmd *cobra.Command, execute *bool, usage string) {
	cmd.Flags().BoolVar(execute, "execute", false, usage)
	cmd.Flags().Bool(dryRunFlag, false, "check and show what would be done; the default without --execute")
	cmd.MarkFlagsMutuallyExclusive(dryRunFlag, "execute")
}

// describeResult returns the words for the result of a change. For a dry run, they are "would be" and the participle.
func describeResult(result, participle string) string {
	if result == client.ResultPlanned || result == resultValid {
		return "would be " + participle
	}
	return result
}

// resultValid is the result of a change that the cluster has validated and not applied.
const resultValid = "valid"

// resultOf returns the result of a change that has succeeded: participle, or client.ResultPlanned for a dry run.
func resultOf(dryRun bool, participle string) string {
	if dryRun {
		return client.ResultPlanned
	}
	return participle
}
