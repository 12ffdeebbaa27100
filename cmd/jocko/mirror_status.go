package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newMirrorList() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use:               "list",
		Short:             "List mirrors with their state and lag",
		Example:           `  jocko mirror list`,
		Args:              maxArgs(0),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return query(cmd, &conn, format, client.ListMirrors, printMirrorList)
		},
	}
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printMirrorList(w io.Writer, mirrors []client.Mirror) error {
	var rows [][]string
	for _, m := range mirrors {
		progress := []string{numberOrUnknown(m.Percent) + "%", numberOrUnknown(m.LagRecords), millisOrUnknown(m.LagMs)}
		if m.State == client.MirrorPromoted {
			progress = []string{"-", "-", "-"}
		}
		source := cmp.Or(strings.Join(m.Bootstrap, ","), m.SourceConfig)
		rows = append(rows, slices.Concat([]string{m.Name, m.State, fmt.Sprint(len(m.Topics))}, progress, []string{source}))
	}
	return writeTable(w, []string{"MIRROR", "STATE", "TOPICS", "COPIED", "LAG", "TIME LAG", "SOURCE"}, rows)
}

func newMirrorStatus() *cobra.Command {
	var conn connection
	var format outputFormat
	var partitions bool
	cmd := &cobra.Command{
		Use:     "status [NAME]",
		Aliases: []string{"describe"},
		Short:   "Show the progress, lag and problems of a mirror",
		Long: `Show the settings, progress, lag and problems of one mirror, or of all mirrors. The states are:

  mirroring   the mirror is copying, or has caught up
  degraded    something is not being copied; see the listed problems
  waiting     the source is unreachable or rejects the login; the mirror resumes by itself
  paused      jocko mirror pause has stopped the copying
  promoted    the topics accept writes, and nothing is copied

The lag counts offsets, which include transaction markers and compacted records. The time lag is the
time since the copy was last known to be complete. An unknown number is shown as ?, or as -1 in
JSON.`,
		Example: `  jocko mirror status legacy --watch
  jocko mirror status legacy --partitions`,
		Args:              maxArgs(1),
		ValidArgsFunction: completeMirrors(&conn, false),
		RunE: func(cmd *cobra.Command, args []string) error {
			describe := func(ctx context.Context, adm client.Client) ([]client.Mirror, error) {
				return describeMirrors(ctx, adm, args, partitions)
			}
			return query(cmd, &conn, format, describe, func(w io.Writer, mirrors []client.Mirror) error {
				return printMirrors(w, mirrors, partitions)
			})
		},
	}
	cmd.Flags().BoolVar(&partitions, "partitions", false, "show the offsets of each partition in both clusters")
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// describeMirrors returns the mirror that args names, or all.
func describeMirrors(ctx context.Context, adm client.Client, args []string, partitions bool) ([]client.Mirror, error) {
	if len(args) > 0 {
		m, err := client.DescribeMirror(ctx, adm, args[0])
		return []client.Mirror{m}, err
	}
	mirrors, err := client.ListMirrors(ctx, adm)
	if err != nil || !partitions {
		return mirrors, err
	}
	for i := range mirrors {
		if mirrors[i], err = client.DescribeMirror(ctx, adm, mirrors[i].Name); err != nil {
			return nil, err
		}
	}
	return mirrors, nil
}

func printMirrors(w io.Writer, mirrors []client.Mirror, partitions bool) error {
	if len(mirrors) == 0 {
		fmt.Fprintln(w, "There are no mirrors. Create one with `jocko mirror create NAME --from HOST:PORT`.")
	}
	printTable := printMirrorTopics
	if partitions {
		printTable = printMirrorPartitions
	}
	for i, m := range mirrors {
		if i > 0 {
			fmt.Fprintln(w)
		}
		printMirrorSummary(w, &m)
		fmt.Fprintln(w)
		if err := printTable(w, m.Topics); err != nil {
			return err
		}
	}
	return nil
}

func printMirrorSummary(w io.Writer, m *client.Mirror) {
	field := func(name, value string) { fmt.Fprintf(w, "%-10s%s\n", name+":", value) }
	field("Mirror", oneLine(m.Name))
	field("State", paintState(w, m.State))
	field("Source", "cluster "+oneLine(cmp.Or(m.SourceClusterID, "?")))
	field("Settings", describeMirrorSettings(m))
	if m.State != client.MirrorPromoted {
		progress := fmt.Sprintf("%s%% of %s, %s/s", numberOrUnknown(m.Percent), countOrUnknown(m.TotalRecords, "record"),
			bytesOrUnknown(m.BytesPerSecond))
		if m.LagRecords != 0 {
			progress += ", ETA " + millisOrUnknown(m.EtaMs)
		}
		field("Progress", progress)
		field("Lag", countOrUnknown(m.LagRecords, "record")+", "+millisOrUnknown(m.LagMs))
		if m.DeletedRecords > 0 {
			field("Deleted", client.Plural(m.DeletedRecords, "old record")+" that only the source still retains")
		}
		offsets := "not copied yet"
		if m.OffsetsAgeMs >= 0 {
			offsets = fmt.Sprintf("%s, copied %s ago", countOrUnknown(m.GroupCount, "group"), millisOrUnknown(m.OffsetsAgeMs))
		}
		field("Offsets", offsets)
	}
	problems := slices.Clone(m.Problems)
	for _, t := range m.Topics {
		for _, problem := range t.Problems {
			if !strings.HasPrefix(problem, t.Name+"-") && !strings.HasPrefix(problem, t.Name+":") {
				problem = t.Name + ": " + problem
			}
			problems = append(problems, problem)
		}
	}
	printPhrases(w, "Problems", problems)
}

// describeMirrorSettings returns the flags that would create m.
func describeMirrorSettings(m *client.Mirror) string {
	var words []string
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				words = append(words, flag, client.ShellQuote(value))
			}
		}
	}
	add("--from", strings.Join(m.Bootstrap, ","))
	add("--source-config", m.SourceConfig)
	add("--include", m.IncludeTopics...)
	add("--exclude", m.ExcludeTopics...)
	add("--include-group", m.IncludeGroups...)
	add("--exclude-group", m.ExcludeGroups...)
	if m.RateLimit > 0 {
		add("--rate-limit", fmt.Sprint(m.RateLimit))
	}
	if m.SkipACLs {
		words = append(words, "--skip-acls")
	}
	if m.Adopt {
		words = append(words, "--adopt")
	}
	return strings.Join(words, " ")
}

func printMirrorTopics(w io.Writer, topics []client.MirrorTopic) error {
	var rows [][]string
	for _, t := range topics {
		lag := []string{numberOrUnknown(t.LagRecords), millisOrUnknown(t.LagMs)}
		if t.State == client.MirrorPromoted {
			lag = []string{"-", "-"}
		}
		rows = append(rows, append([]string{t.Name, t.State, numberOrUnknown(t.PartitionCount)}, lag...))
	}
	return writeTable(w, []string{"TOPIC", "STATE", "PARTITIONS", "LAG", "TIME LAG"}, rows)
}

func printMirrorPartitions(w io.Writer, topics []client.MirrorTopic) error {
	var rows [][]string
	for _, t := range topics {
		for _, p := range t.Partitions {
			lag := int64(-1)
			if p.End >= 0 && p.SourceEnd >= 0 {
				lag = max(p.SourceEnd-max(p.End, p.SourceStart), 0)
			}
			rows = append(rows, []string{
				t.Name, fmt.Sprint(p.Partition), numberOrUnknown(p.Start), numberOrUnknown(p.End), numberOrUnknown(p.SourceStart),
				numberOrUnknown(p.SourceEnd), numberOrUnknown(lag), millisOrUnknown(p.LagMs),
			})
		}
	}
	return writeTable(w, []string{"TOPIC", "PARTITION", "START", "END", "SOURCE START", "SOURCE END", "LAG", "TIME LAG"}, rows)
}

// numberOrUnknown formats n, or "?" if it is negative. So do the next three functions.
func numberOrUnknown[T int | int32 | int64](n T) string {
	if n < 0 {
		return "?"
	}
	return fmt.Sprint(n)
}

func countOrUnknown[T int32 | int64](n T, noun string) string {
	if n < 0 {
		return "? " + noun + "s"
	}
	return client.Plural(int64(n), noun)
}

func bytesOrUnknown(bytes int64) string {
	if bytes < 0 {
		return "?"
	}
	return config.HumanBytes(bytes)
}

func millisOrUnknown(ms int64) string {
	d := time.Duration(ms) * time.Millisecond
	switch {
	case ms < 0:
		return "?"
	case d < 10*time.Second:
		return fmt.Sprintf("%.1fs", d.Seconds())
	}
	return d.Round(time.Second).String()
}
