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
}

func newApply() *cobra.Command {
	var a applyCommand
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Create and alter the topics, schemas, users, ACLs and quotas of a file",
		Long: `Create and alter resources so that the cluster matches a YAML file, and print the changes. The
command deletes no resource. If a change would delete records, as a shorter retention does, or add
partitions to a compacted topic that has records, the command prompts. A script then needs --yes. The
cluster validates all changes before the first change is made. If FILE is -, the command reads
standard input.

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
  jocko export --bootstrap kafka:9092 | jocko apply -`,
		Args: cobra.MatchAll(requireArgs("FILE"), maxArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error { return a.run(cmd, args[0]) },
	}
	cmd.Flags().BoolVar(&a.setPasswords, "set-passwords", false, "set all passwords without comparing them")
	a.consent.addFlags(cmd)
	a.conn.addFlags(cmd)
	a.registry.register(cmd)
	a.format.addFlag(cmd)
	return cmd
}

// applyResult is the output of apply with --format json.
type applyResult struct {
	Result  string            `json:"result"` // applied or planned
	Changes []declared.Change `json:"changes"`
	Notes   []string          `json:"notes,omitempty"` // what was skipped because of a mirror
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
	result := applyResult{Result: resultOf(a.consent.dryRun, "applied"), Changes: []declared.Change{}}
	copies := declared.NewCopies()
	if len(resources.Topics) > 0 || resources.UsesRegistry() {
		listed, _ := client.ListMirroredTopics(cmd.Context(), adm) // after a failure, rejections reveal the copies
		maps.Copy(copies.Mirrored, listed)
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
	result.Notes = plan.Notes
	changes, err := plan.Validate(ctx)
	if err := errors.Join(append(plan.Conflicts, err)...); err != nil {
		return fmt.Errorf("the file was not applied:\n%w", err)
	}
	if len(plan.Uncompared) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: this listener has no SCRAM login with which to compare the passwords of %s. "+
			"If they have changed, add --set-passwords.\n", strings.Join(plan.Uncompared, ", "))
	}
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

// describeRiskyChanges writes the changes that have a warning, and returns the prompt, or "" if there are none. It ignores new
// partitions of a topic that has no records now and, with skipEmpty, the other changes of such a topic too.
func describeRiskyChanges(ctx context.Context, adm client.Client, w io.Writer, changes []declared.Change, skipEmpty bool) (prompt string) {
	risky := slices.DeleteFunc(slices.Clone(changes), func(c declared.Change) bool { return c.Warning == "" })
	var topics []string
	for _, c := range risky {
		topics = append(topics, c.Name)
	}
	withRecords := client.TopicsWithRecords(ctx, adm, topics)
	for _, c := range risky {
		if slices.Contains(withRecords, c.Name) || !skipEmpty && !c.AddsPartitions() {
			fmt.Fprintln(w, escapeLine(c.String()))
			prompt = "Apply the file, and accept these irreversible changes?"
		}
	}
	return prompt
}

func printApplyResult(out io.Writer, r applyResult) error {
	var text strings.Builder
	for _, c := range r.Changes {
		fmt.Fprintln(&text, escapeLine(c.String()))
	}
	for _, note := range r.Notes {
		fmt.Fprintln(&text, "Note:", escapeLine(note))
	}
	fmt.Fprintln(&text, count(len(r.Changes), "change"), r.Result)
	_, err := io.WriteString(out, text.String())
	return err
}

// readDeclared reads a file of declared resources, or stdin if path is "-".
func readDeclared(path string, stdin io.Reader) (*declared.Resources, error) {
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

func newExport() *cobra.Command {
	var conn connection
	var registryFlags schemaRegistryFlags
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Write a cluster's topics, schemas, users, ACLs and quotas as a file for jocko apply",
		Long: `Write the topics, schemas, users, ACLs and quotas of any Kafka cluster to standard output, in the
format of jocko apply. The output omits internal topics, inherited configs, and passwords, which no
cluster reveals.

If the cluster does not list one of these kinds of resource, or has an ACL that can never match, the
command writes the rest, names what is missing, and exits with 3.`,
		Example: "  jocko export > cluster.yaml",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			wire, err := conn.open(cmd.Context())
			if err != nil {
				return err
			}
			defer wire.Close()
			adm := client.Wrap(wire)
			registry, err := registryFlags.forCluster(adm)
			if err != nil {
				return err
			}
			file, missing := declared.Export(cmd.Context(), adm, registry)
			return printExport(cmd, file, missing)
		},
	}
	conn.addFlags(cmd)
	registryFlags.register(cmd)
	return cmd
}

// printExport prints a file, and then reports what it lacks.
func printExport(cmd *cobra.Command, file declared.File, missing error) error {
	useExactOutput(cmd)
	if _, err := cmd.OutOrStdout().Write(file.Encode()); err != nil || missing == nil {
		return err
	}
	return &unknownError{missing}
}
