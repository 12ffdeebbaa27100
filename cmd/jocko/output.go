package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// outputHelp is the text of `jocko help output`.
const outputHelp = `Results go to standard output, and warnings and errors to standard error.

With --json, standard output is one JSON document, and an error is the last line of standard error:

  {"error":{"message":"...","code":"UNKNOWN_TOPIC_OR_PARTITION","hint":"...","exit_code":1}}

code is the Kafka error code and hint a suggested next step. profile names the saved profile of a
failed connection. Each is omitted if there is none. A command that fails for some of its items
prints both the result and the error.

If brokers are unavailable, a command that lists or describes something prints what the others know,
names the missing parts in its error, and exits with 3. In JSON, the error has them as "incomplete".
Without a controller, it prints the last known state, and the error has its age.

Clients choose names and records, so control characters and invalid UTF-8 are printed as escapes, like
\x1b. Records, schemas and exported files keep their exact bytes in a pipe or a file. In CSV, an
apostrophe precedes a name that a spreadsheet would evaluate, and --from-file removes the apostrophe.

--watch repeats a command that lists or describes something every --interval, until it is
interrupted. On a terminal, each result replaces the previous one. Elsewhere it is appended after a
line with its time or, with --json, as one line. An error is reported and does not end the command,
unless the cluster rejects the login.

--color auto, the default, colors the output on a terminal unless $NO_COLOR is set. --color always
also colors it in a pipe, and --color never does not color it. JSON and records never have color.

Tables end with a line of totals. A size is that of one replica of each partition, except in the
listings of brokers and directories. ? is a value that a broker did not report, which for a size
needs DESCRIBE on the cluster.

Broker IDs follow the word broker or node, as in "brokers 1 and 3", or are in brackets, as in [1,3].`

// newOutputHelp returns a help topic, which is not runnable.
func newOutputHelp() *cobra.Command {
	return &cobra.Command{Use: "output", Short: "JSON, --watch and color", Long: outputHelp}
}

// outputFormat is the value of --format: a human-readable table, or JSON with a stable schema.
type outputFormat string

const (
	formatTable outputFormat = "table"
	formatJSON  outputFormat = "json"
)

func (f *outputFormat) String() string { return string(*f) }
func (f *outputFormat) Type() string   { return "table|json" }

// Set implements pflag.Value. It fails unless s is table or json.
func (f *outputFormat) Set(s string) error {
	switch v := outputFormat(s); v {
	case formatTable, formatJSON:
		*f = v
		return nil
	}
	return fmt.Errorf("want table or json")
}

func (f *outputFormat) json() bool { return *f == formatJSON }

func (f *outputFormat) addFlag(cmd *cobra.Command) {
	*f = formatTable
	cmd.Flags().Var(f, "format", "output `format`: table or json")
	addJSONFlag(cmd, (*string)(f))
	cmd.MarkFlagsMutuallyExclusive("format", "json")
	completeValues(cmd, "format", "table", "json")
}

// addJSONFlag adds --json as a shorthand for --format json.
func addJSONFlag(cmd *cobra.Command, format *string) {
	cmd.Flags().BoolFunc("json", "shorthand for --format json", func(string) error {
		*format = string(formatJSON)
		return nil
	})
}

// print prints v as JSON, or else a table.
func (f outputFormat) print(cmd *cobra.Command, v any, header []string, rows [][]string) error {
	if f.json() {
		return writeJSON(cmd.OutOrStdout(), v)
	}
	return writeTable(cmd.OutOrStdout(), header, rows)
}

func writeJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// writeJSONLine prints v as JSON on a single line.
func writeJSONLine(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// selectsJSON reports whether the parsed flags of cmd include --json or --format json.
func selectsJSON(cmd *cobra.Command) bool {
	format := cmd.Flags().Lookup("format")
	hasOwnFlag, _ := cmd.Flags().GetBool("json") // The --format of produce describes its input.
	return hasOwnFlag || format != nil && format.Value.String() == string(formatJSON)
}

// columnGap is the number of spaces after the widest cell of a column.
const columnGap = 2

// writeTable prints a header and rows in aligned columns. No row may be longer than the header. It quotes the
// cells that are not printable, in place. If w displays colors,
// the header is bold, and the STATE and RESULT columns have the colors of paintState.
func writeTable(w io.Writer, header []string, rows [][]string) error {
	// text/tabwriter would count the color sequences as part of a cell's width.
	lines := slices.Concat([][]string{header}, rows)
	widths := make([]int, len(header))
	for _, cells := range lines {
		for column, cell := range cells {
			cells[column] = oneLine(cell)
			widths[column] = max(widths[column], utf8.RuneCountInString(cells[column]))
		}
	}
	out := bufio.NewWriter(w)
	for line, cells := range lines {
		for column, cell := range cells {
			switch {
			case line == 0:
				out.WriteString(paint(w, styleHeading, cell))
			case header[column] == "STATE" || header[column] == "RESULT":
				out.WriteString(paintState(w, cell))
			default:
				out.WriteString(cell)
			}
			if column < len(cells)-1 {
				out.WriteString(strings.Repeat(" ", widths[column]-utf8.RuneCountInString(cell)+columnGap))
			}
		}
		out.WriteByte('\n')
	}
	return out.Flush()
}

// writeTotals prints a table, and then a line with its totals unless it has fewer than two rows.
func writeTotals(w io.Writer, header []string, rows [][]string, totals ...string) error {
	if err := writeTable(w, header, rows); err != nil || len(rows) < 2 {
		return err
	}
	_, err := fmt.Fprintln(w, paint(w, styleHeading, "total:"), strings.Join(totals, ", "))
	return err
}

// count returns "1 noun" or "N nouns".
func count(n int, noun string) string { return client.Plural(int64(n), noun) }

// sizeText formats a number of bytes, or "?" if it is unknown.
func sizeText(bytes *int64) string {
	if bytes == nil {
		return "?"
	}
	return config.HumanBytes(*bytes)
}

// totalSize formats the sum of sizes for writeTotals.
func totalSize(sizes []*int64) string {
	if sum := client.SumAll(sizes); sum != nil {
		return config.HumanBytes(*sum)
	}
	return "size unknown"
}

// totalLag formats the sum of lags for writeTotals. A nil lag is unknown, and makes the sum a lower bound.
func totalLag(lags []*int64) string {
	var sum int64
	prefix := "lag "
	for _, lag := range lags {
		if lag == nil {
			prefix = "lag at least "
			continue
		}
		sum += *lag
	}
	return prefix + strconv.FormatInt(sum, 10)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// oneLine quotes s unless it is printable. Clients choose many names, and must not control the operator's terminal.
func oneLine(s string) string {
	if !client.IsPrintable(s) {
		return strconv.Quote(s)
	}
	return s
}
