package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/csvjson"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// inputFlags holds the flags of produce that describe the form of its input.
type inputFlags struct {
	format, keyField       string
	json                   bool
	skip                   int64
	separator, decimalMark string
	textColumns            []string
}

func (i *inputFlags) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVarP(&i.format, "format", "f", "lines", "input format: `lines`, csv, jsonl or json")
	f.BoolVar(&i.json, "json", false, "print the result as JSON; implies --format json, unless --format or --key-field is given")
	f.StringVar(&i.keyField, "key-field", "", "take each key from this `column` or field")
	f.Int64Var(&i.skip, "skip", 0, "skip this many records, which an earlier run has sent")
	f.StringVar(&i.separator, "separator", "", "the `character` between the cells of CSV (default: detect , ; | or a tab)")
	f.StringVar(&i.decimalMark, "decimal-mark", "", "the `character` in the numbers of CSV, . or , (default: detect it)")
	f.StringArrayVar(&i.textColumns, "text", nil, "send this `column` of CSV as text, even if it has numbers; may be repeated")
	completeValues(cmd, "format", "lines", "csv", "jsonl", "json")
}

// chooseSyntax returns the form of input that the flags select.
func (i *inputFlags) chooseSyntax(cmd *cobra.Command) (records.Syntax, error) {
	isGiven := cmd.Flags().Changed
	switch {
	case !isGiven("format") && i.keyField != "":
		return records.SyntaxDetect, nil
	case i.format == "json", !isGiven("format") && i.json:
		return records.SyntaxRecords, nil
	case i.format == "jsonl":
		return records.SyntaxObjects, nil
	case i.format == "csv":
		return records.SyntaxCSV, nil
	case i.format != "lines":
		return 0, fmt.Errorf("--format %s: want lines, csv, jsonl or json", i.format)
	case slices.ContainsFunc([]string{"delimiter", "raw", "whole"}, isGiven):
		return records.SyntaxBytes, nil
	}
	return records.SyntaxLines, nil
}

// apply describes the input in a plan, and rejects the flags that do not apply to such input.
func (i *inputFlags) apply(cmd *cobra.Command, p *records.Plan) error {
	syntax, err := i.chooseSyntax(cmd)
	if err != nil {
		return err
	}
	isAnyGiven := func(names ...string) bool { return slices.ContainsFunc(names, cmd.Flags().Changed) }
	mayBeCSV := syntax == records.SyntaxCSV || syntax == records.SyntaxDetect
	switch {
	case mayBeCSV && isAnyGiven("raw", "whole", "key-delimiter", "delimiter"):
		return errors.New("CSV and --key-field cannot be combined with --raw, --whole, --key-delimiter or --delimiter; --separator separates cells")
	case !mayBeCSV && syntax.IsStructured() && isAnyGiven("raw", "whole", "key-delimiter", "null"):
		return errors.New("--format json cannot be combined with --raw, --whole, --key-delimiter or --null")
	case !mayBeCSV && isAnyGiven("separator", "decimal-mark", "text"):
		return errors.New("--separator, --decimal-mark and --text require --format csv")
	case !mayBeCSV && syntax != records.SyntaxObjects && i.keyField != "":
		return errors.New("--key-field requires --format csv or --format jsonl")
	case i.skip < 0:
		return errors.New("--skip: want 0 or more")
	case i.decimalMark != "" && i.decimalMark != "." && i.decimalMark != ",":
		return errors.New("--decimal-mark: want . or ,")
	}
	p.Parser.Syntax, p.Parser.KeyField, p.Skip = syntax, i.keyField, i.skip
	p.CSV = csvjson.Options{DecimalMark: i.decimalMark, Types: map[string]csvjson.Type{}}
	for _, column := range i.textColumns {
		p.CSV.Types[column] = csvjson.Type{Kind: csvjson.Text}
	}
	if i.separator != "" {
		separator, err := records.Unescape(i.separator)
		if err != nil || utf8.RuneCountInString(separator) != 1 || strings.ContainsAny(separator, "\"\r\n\x00\ufffd") {
			return errors.New(`--separator: want one character, such as ; or \t`)
		}
		p.CSV.Separator, _ = utf8.DecodeRuneInString(separator)
	}
	return nil
}

// warnOfTables warns if a file whose name suggests a table is about to be sent line by line, including its header.
func (i *inputFlags) warnOfTables(cmd *cobra.Command, p *records.Plan, files []string) {
	if p.Parser.Syntax != records.SyntaxLines || len(p.Parser.KeyDelimiter) > 0 || cmd.Flags().Changed("format") {
		return
	}
	for _, file := range files {
		if extension := strings.ToLower(filepath.Ext(file)); extension == ".csv" || extension == ".tsv" {
			p.OnWarning("each line of " + file + " is sent as it is, including the header; --format csv sends each row as a JSON object")
		}
	}
}
