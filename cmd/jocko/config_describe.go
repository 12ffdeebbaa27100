package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

type configDescribe struct {
	conn                connection
	format              outputFormat
	all, synonyms, docs bool
}

func newConfigDescribe() *cobra.Command {
	var c configDescribe
	cmd := &cobra.Command{
		Use:   "describe TYPE [NAME] [KEY...]",
		Short: "Show config overrides, or defaults too with --all or a key",
		Example: `  jocko config describe topic orders
  jocko config describe topic orders retention.ms --synonyms
  jocko config describe broker 1 --all
  jocko config describe cluster`,
		Args:              requireArgs("TYPE"),
		ValidArgsFunction: completeResource(&c.conn, ""),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.BoolVarP(&c.all, "all", "a", false, "include defaults")
	f.BoolVar(&c.synonyms, "synonyms", false, "show each config's synonyms in order of precedence")
	f.BoolVar(&c.docs, "docs", false, "show each config's documentation")
	c.conn.addFlags(cmd)
	c.conn.addWatchFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *configDescribe) run(cmd *cobra.Command, args []string) error {
	r, keys, err := parseResource(args)
	if err != nil {
		return err
	}
	if len(keys) == 0 {
		keys = nil
	}
	describe := func(ctx context.Context, adm client.Client) (d client.Configs, err error) {
		found, err := client.DescribeConfigs(ctx, adm, []client.ConfigResource{r}, keys, c.docs)
		if err != nil {
			return d, err
		}
		d = found[0]
		if r.Kind == kmsg.ConfigResourceTypeTopic && keys == nil {
			derived, err := client.DescribeDerived(ctx, adm, r)
			if err != nil {
				return d, err
			}
			d.Configs = append(d.Configs, derived...)
		}
		if !c.all && keys == nil {
			d.Configs = slices.DeleteFunc(d.Configs, func(e client.ConfigEntry) bool {
				return e.IsDefault()
			})
		}
		return d, missingKeys(r, keys, d.Configs)
	}
	return queryPartial(cmd, &c.conn, c.format, describe, c.print)
}

// missingKeys returns an error listing the keys that the broker does not know for this resource.
func missingKeys(r client.ConfigResource, keys []string, found []client.ConfigEntry) error {
	var missing []string
	for _, key := range keys {
		if !slices.ContainsFunc(found, func(e client.ConfigEntry) bool { return e.Key == key }) {
			missing = append(missing, key)
		}
	}
	if missing == nil {
		return nil
	}
	return fmt.Errorf("%s has no config %s: see `jocko config describe %s --all`", r,
		strings.Join(missing, ", "), r)
}

func (c *configDescribe) print(w io.Writer, d client.Configs) error {
	if len(d.Configs) == 0 {
		_, err := fmt.Fprintln(w, "no configs are set: use --all to show the defaults")
		return err
	}
	header := []string{"KEY", "VALUE", "SOURCE"}
	if c.synonyms {
		header = append(header, "SYNONYMS")
	}
	if c.docs {
		header = append(header, "DESCRIPTION")
	}
	var rows [][]string
	for _, e := range d.Configs {
		source := strings.ToLower(strings.ReplaceAll(e.Source, "_", " "))
		if e.ReadOnly {
			source += ", read only"
		}
		row := []string{e.Key, oneLine(e.ValueText()), source}
		if c.synonyms {
			row = append(row, synonymText(&e))
		}
		if c.docs {
			row = append(row, strings.Join(strings.Fields(e.Doc), " "))
		}
		rows = append(rows, row)
	}
	return writeTable(w, header, rows)
}

func synonymText(e *client.ConfigEntry) string {
	words := make([]string, len(e.Synonyms))
	for i, s := range e.Synonyms {
		value := "(hidden)"
		if s.Value != nil {
			value = oneLine(*s.Value)
		}
		words[i] = fmt.Sprintf("%s:%s=%s", s.Source, s.Key, value)
	}
	return strings.Join(words, " ")
}
