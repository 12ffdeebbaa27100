package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
)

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

// writeTable prints a header and rows in aligned columns.
func writeTable(w io.Writer, header []string, rows [][]string) error {
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(tw, strings.Join(header, "\t"))
	for _, row := range rows {
		fmt.Fprintln(tw, strings.Join(row, "\t"))
	}
	return tw.Flush()
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// oneLine quotes s if it contains tabs or line breaks, so that it fits in a table cell.
func oneLine(s string) string {
	if strings.ContainsAny(s, "\t\n\r") {
		return strconv.Quote(s)
	}
	return s
}
