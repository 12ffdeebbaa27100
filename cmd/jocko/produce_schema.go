package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"sync"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/internal/tool/serde"
)

// encodingFlags holds the flags that select the schema of keys or of values.
type encodingFlags struct {
	part                    string // key or value
	format, schema, message string
	id                      int32
}

func (e *encodingFlags) addFlags(cmd *cobra.Command, part string) {
	e.part = part
	f := cmd.Flags()
	f.StringVar(&e.format, part+"-format", "",
		"how to encode "+part+"s: `schema` or none (default: schema if the subject TOPIC-"+part+" exists)")
	f.StringVar(&e.schema, part+"-schema", "", "encode "+part+"s with `SUBJECT[:VERSION]`")
	f.Int32Var(&e.id, part+"-schema-id", 0, "encode "+part+"s with the schema that has this `ID`")
	f.StringVar(&e.message, part+"-message", "", "encode "+part+"s as the Protobuf message `NAME` (default: the schema's first)")
	cmd.MarkFlagsMutuallyExclusive(part+"-schema", part+"-schema-id")
	completeValues(cmd, part+"-format", string(serde.Schema), string(serde.None))
}

// selector returns the schema that the flags select, or nil if they select none.
func (e *encodingFlags) selector(cmd *cobra.Command, topic string) (*schemaregistry.Selector, error) {
	isGiven := func(suffix string) bool { return cmd.Flags().Changed(e.part + suffix) }
	namesSchema := isGiven("-schema") || isGiven("-schema-id") || isGiven("-message")
	switch format := serde.Format(e.format); {
	case format != "" && format != serde.Schema && format != serde.None:
		return nil, usagef("--%s-format %s: want schema or none", e.part, format)
	case format == serde.None && namesSchema:
		return nil, usagef("--%s-format none cannot be combined with a schema", e.part)
	case isGiven("-schema-id") && e.id < 1:
		return nil, usagef("--%s-schema-id: want a number above 0", e.part)
	case format != serde.Schema && !namesSchema:
		return nil, nil
	}
	subject, version := schemaregistry.SplitVersion(cmp.Or(e.schema, topic+"-"+e.part))
	return &schemaregistry.Selector{Subject: subject, Version: version, ID: int(e.id), Message: e.message}, nil
}

// loadEncoders sets the encoders of the plan's parser. They may use cluster for as long as the parser runs.
func (c *produce) loadEncoders(cmd *cobra.Command, plan *records.Plan, cluster *lazyConnection) error {
	key, keyErr := c.keyEncoding.selector(cmd, plan.Topic)
	value, valueErr := c.valueEncoding.selector(cmd, plan.Topic)
	hasSelection := key != nil || value != nil
	switch err := cmp.Or(keyErr, valueErr); {
	case err != nil:
		return err
	case c.raw && hasSelection:
		return usagef("--raw cannot be combined with a schema")
	case c.raw:
		return nil
	}
	// An interrupt must not fail the records that were read. The registry's client has its own timeout.
	ctx := context.WithoutCancel(cmd.Context())
	external, err := c.registry.external(c.conn.timeout)
	if err != nil {
		return err
	}
	registry := sync.OnceValues(func() (*schemaregistry.Client, error) {
		if external != nil {
			return external, nil
		}
		adm, err := cluster.open(cmd.Context())
		if err != nil {
			return nil, err
		}
		return schemaregistry.ForCluster(adm), nil
	})
	load := func(flags *encodingFlags, selected *schemaregistry.Selector) (records.EncodeFunc, error) {
		if serde.Format(flags.format) == serde.None {
			return nil, nil
		}
		serializer := serde.NewSerializer(plan.Topic, flags.part, selected, registry, func(text string) {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning:", text)
		})
		// Only a JSON record shows whether it needs the topic's schema. Lines without a schema need no encoder at all.
		if selected != nil || plan.Parser.Syntax != records.SyntaxRecords {
			if _, err := registry(); err != nil {
				return nil, err
			}
			hasSchema, err := serializer.Load(cmd.Context())
			if err != nil {
				return nil, fmt.Errorf("%s: %w", flags.part, err)
			}
			if !hasSchema {
				return nil, nil
			}
			if flags == &c.valueEncoding {
				maps.Copy(plan.CSV.Types, serializer.Columns())
			}
		}
		return func(d records.Data) ([]byte, error) { return serializer.Encode(ctx, d) }, nil
	}
	mayHaveKeys := plan.Parser.Syntax == records.SyntaxRecords || plan.Parser.KeyField != "" || plan.Parser.Key != nil ||
		len(plan.Parser.KeyDelimiter) > 0
	if mayHaveKeys || key != nil {
		if plan.Parser.EncodeKey, err = load(&c.keyEncoding, key); err != nil {
			return err
		}
	}
	plan.Parser.EncodeValue, err = load(&c.valueEncoding, value)
	return err
}
