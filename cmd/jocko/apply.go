package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/declared"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// applyCommand holds the flags of apply.
type applyCommand struct {
	conn         connection
	registry     schemaRegistryFlags
	format       outputFormat
	consent      consent
	setPasswords bool
	check, prune bool
}

func newApply() *cobra.Command {
	var a applyCommand
	cmd := &cobra.Command{
		Use:   "apply PATH",
		Short: "Create and alter the topics, schemas, users, ACLs and quotas of a file",
		Long: `Create and alter resources so that the cluster matches a YAML file, and print the changes. PATH is a
file, - for standard input, or a directory whose .yaml and .yml files are read as one. If a change
would delete records, as a shorter retention does, or add partitions to a compacted topic that has
records, the command prompts. A script then needs --yes. The cluster validates all changes before the
first change is made.

The command also lists, after a ?, the topics, configs, users, ACLs and quotas that the files do not
declare. --check changes nothing, and exits with 4 if the cluster differs in either direction.
--prune removes the undeclared configs, ACLs and quotas, after a prompt or with --yes. It never
deletes a topic or a user, or an ACL on which your own access may depend.

  topics:
    - name: orders
      partitions: 12
      replicas: 3
      configs:
        retention.ms: 7d
  schema_compatibility: backward_transitive
  schemas:
    - subject: orders-value
      file: order.avsc
      compatibility: full
  users:
    - name: alice
      password: ${env:ALICE_PASSWORD}
  acls:
    - principal: alice
      operations: [consumer]
      topic: orders
      group: billing
  quotas:
    - user: alice
      limits:
        consumer_byte_rate: 10MB

Write a password as ${env:VARIABLE}, ${file:PATH:KEY} or ${dir:PATH:FILE}. To check whether a
password has changed, the command logs in as that user. If the listener does not offer SCRAM, the
command cannot check, so it warns and keeps an existing user's password. Add --set-passwords to set
the password anyway.

--timeout applies to each request.`,
		Example: `  jocko apply cluster.yaml --dry-run
  jocko apply cluster.yaml
  jocko apply cluster/ --check
  jocko apply cluster/ --prune
  jocko export --bootstrap kafka:9092 | jocko apply -`,
		Args: cobra.MatchAll(requireArgs("PATH"), maxArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error { return a.run(cmd, args[0]) },
	}
	cmd.Flags().BoolVar(&a.setPasswords, "set-passwords", false, "set all passwords without comparing them")
	cmd.Flags().BoolVar(&a.check, "check", false, "change nothing, and exit with 4 if the cluster differs from the files")
	cmd.Flags().BoolVar(&a.prune, "prune", false, "also remove the undeclared configs, ACLs and quotas")
	a.consent.addFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("check", "prune")
	cmd.MarkFlagsMutuallyExclusive("check", "set-passwords")
	a.conn.addFlags(cmd)
	a.registry.register(cmd)
	a.format.addFlag(cmd)
	return cmd
}

// applyResult is the output of apply with --format json.
type applyResult struct {
	Result  string            `json:"result"` // applied or planned
	Changes []declared.Change `json:"changes"`
	// Undeclared is what the cluster has and the files omit, except for what Changes removes.
	Undeclared []declared.Change `json:"undeclared"`
	Conflicts  []string          `json:"conflicts,omitempty"` // with --check, the differences that the command cannot remove
	Notes      []string          `json:"notes,omitempty"`     // what was skipped, and why

	listsAll bool // print every undeclared resource
}

func (a *applyCommand) run(cmd *cobra.Command, path string) error {
	resources, err := readDeclared(path, cmd.InOrStdin())
	if err != nil {
		return err
	}
	wire, err := a.conn.open(cmd.Context())
	if err != nil {
		return err
	}
	defer wire.Close()
	adm := client.Wrap(wire)
	registry, err := a.registry.forCluster(adm)
	if err != nil {
		return err
	}
	result := applyResult{Result: resultOf(a.consent.dryRun || a.check, "applied"), Changes: []declared.Change{}, listsAll: a.check}
	copies := declared.NewCopies()
	listed, _ := client.ListMirroredTopics(cmd.Context(), adm) // after a failure, rejections reveal the copies
	maps.Copy(copies.Mirrored, listed)
	if a.check {
		return a.checkDrift(cmd, adm, registry, resources, copies, result)
	}
	// A broker's metadata can lag behind the controller's, and another client can create the same topics.
	for began := time.Now(); ; time.Sleep(replanDelay) {
		knownCopies := copies.Count()
		err = a.apply(cmd, adm, registry, resources, copies, &result)
		if copies.Count() > knownCopies {
			continue
		}
		if !errors.Is(err, kerr.TopicAlreadyExists) || time.Since(began) > max(a.conn.timeout, replanTimeout) {
			break
		}
	}
	if err != nil && len(result.Changes) == 0 {
		return err
	}
	return errors.Join(printResult(cmd.OutOrStdout(), a.format, result, printApplyResult), err)
}

// The backoff and the limit of retries after a plan that was based on outdated metadata. A Kafka broker does not update
// its metadata while it creates the logs of many partitions.
const (
	replanDelay   = 200 * time.Millisecond
	replanTimeout = 30 * time.Second
)

// apply compares, validates and applies once. It adds the changes that were made or, in a dry run, planned to result.
func (a *applyCommand) apply(cmd *cobra.Command, adm client.Client, registry *schemaregistry.Client, resources *declared.Resources,
	copies declared.Copies, result *applyResult,
) error {
	ctx := cmd.Context()
	compare := declared.CompareByLogin(adm)
	if a.setPasswords {
		compare = func(context.Context, declared.User, string) (bool, error) { return false, nil }
	}
	plan, err := declared.NewPlan(ctx, adm, registry, resources, compare, copies)
	if err != nil {
		return err
	}
	undeclared := declared.FindUndeclared(ctx, adm, resources, copies)
	if a.prune {
		if err := plan.AddRemovals(ctx, resources, undeclared); err != nil {
			return fmt.Errorf("the file was not applied: %w", err)
		}
	}
	result.Undeclared, result.Notes = undeclared.List(), append(undeclared.DescribeUnread(), plan.Notes...)
	changes, err := plan.Validate(ctx)
	if err := errors.Join(append(plan.Conflicts, err)...); err != nil {
		return fmt.Errorf("the file was not applied:\n%w", err)
	}
	warnOfUncompared(cmd, plan)
	describeLoss := func(w io.Writer) (string, error) {
		return describeRiskyChanges(ctx, adm, w, changes, isInScript(cmd)), nil
	}
	if err := a.consent.require(cmd, describeLoss); err != nil {
		return err
	}
	if !a.consent.dryRun {
		changes, err = plan.Apply(ctx)
	}
	result.Changes = append(result.Changes, changes...)
	if err != nil {
		return fmt.Errorf("not all changes were made; apply the file again to make the rest:\n%w", err)
	}
	return nil
}

func warnOfUncompared(cmd *cobra.Command, plan *declared.Plan) {
	if len(plan.Uncompared) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: this listener has no SCRAM login with which to compare the passwords of %s. "+
			"If they have changed, add --set-passwords.\n", strings.Join(plan.Uncompared, ", "))
	}
}

// driftError is the failure of apply --check for a cluster that differs from its files.
type driftError struct{ error }

// checkDrift prints the differences. It does not have the cluster validate them, so it needs no permission to change anything.
func (a *applyCommand) checkDrift(cmd *cobra.Command, adm client.Client, registry *schemaregistry.Client, resources *declared.Resources,
	copies declared.Copies, result applyResult,
) error {
	plan, err := declared.NewPlan(cmd.Context(), adm, registry, resources, declared.CompareByLogin(adm), copies)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return &unknownError{err}
	}
	if err != nil {
		return err
	}
	warnOfUncompared(cmd, plan)
	undeclared := declared.FindUndeclared(cmd.Context(), adm, resources, copies)
	result.Changes, result.Undeclared = append(result.Changes, plan.Changes()...), undeclared.List()
	result.Notes = append(undeclared.DescribeUnread(), plan.Notes...)
	if len(undeclared.ClusterDefaults) > 0 {
		result.Notes = append(result.Notes, "the topics inherit these configs of the cluster, which no file can declare: "+
			strings.Join(undeclared.ClusterDefaults, ", "))
	}
	for _, conflict := range plan.Conflicts {
		result.Conflicts = append(result.Conflicts, conflict.Error())
	}
	if err := printResult(cmd.OutOrStdout(), a.format, result, printApplyResult); err != nil && !isClosedPipe(err) {
		return err
	}
	switch differences := len(result.Changes) + len(result.Undeclared) + len(result.Conflicts); {
	case differences > 0:
		return &driftError{fmt.Errorf("the cluster has %s from the files", count(differences, "difference"))}
	case len(undeclared.Unread) > 0:
		return &unknownError{errors.New("no drift was found, but not everything could be compared")}
	}
	return nil
}

// describeRiskyChanges writes the removals and the changes that have a warning, and returns the prompt, or "" if there are none. It
// ignores new partitions of a topic that has no records now and, with skipEmpty, the other warnings for such a topic too.
func describeRiskyChanges(ctx context.Context, adm client.Client, w io.Writer, changes []declared.Change, skipEmpty bool) (prompt string) {
	risky := slices.DeleteFunc(slices.Clone(changes), func(c declared.Change) bool { return c.Warning == "" && c.Action != declared.Remove })
	var topics []string
	for _, c := range risky {
		if c.Action != declared.Remove {
			topics = append(topics, c.Name)
		}
	}
	withRecords := client.TopicsWithRecords(ctx, adm, topics)
	for _, c := range risky {
		if c.Action == declared.Remove || slices.Contains(withRecords, c.Name) || !skipEmpty && !c.AddsPartitions() {
			fmt.Fprintln(w, escapeLine(c.String()))
			prompt = "Apply the file, and accept these irreversible changes?"
		}
	}
	return prompt
}

// listedUndeclared keeps the changes visible if a file declares only a part of a cluster.
const listedUndeclared = 20

func printApplyResult(out io.Writer, r applyResult) error {
	var text strings.Builder
	for _, c := range r.Changes {
		fmt.Fprintln(&text, escapeLine(c.String()))
	}
	for _, conflict := range r.Conflicts {
		fmt.Fprintln(&text, "!", escapeLine(conflict))
	}
	for i, c := range r.Undeclared {
		if i == listedUndeclared && !r.listsAll {
			fmt.Fprintf(&text, "? and %d more undeclared, which --check lists\n", len(r.Undeclared)-i)
			break
		}
		fmt.Fprintln(&text, escapeLine(c.String()), "(undeclared)")
	}
	for _, note := range r.Notes {
		fmt.Fprintln(&text, "Note:", escapeLine(note))
	}
	fmt.Fprintln(&text, count(len(r.Changes), "change"), r.Result)
	_, err := io.WriteString(out, text.String())
	return err
}

// readDeclared reads a file or a directory of declared resources, or stdin if path is "-".
func readDeclared(path string, stdin io.Reader) (*declared.Resources, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() && path != "-" {
		resources, err := declared.ParseDirectory(path, os.Environ())
		if err != nil {
			return nil, fmt.Errorf("the directory %s is invalid:\n%w", path, err)
		}
		return resources, nil
	}
	text, err := readFileOrStdin(path, stdin)
	if err != nil {
		return nil, err
	}
	dir := filepath.Dir(path)
	if path == "-" {
		path = "standard input"
	}
	resources, err := declared.Parse(text, dir, os.Environ())
	if err != nil {
		return nil, fmt.Errorf("%s is invalid:\n%w", path, err)
	}
	return resources, nil
}
