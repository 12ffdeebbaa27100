package main

import (
	"cmp"
	"context"
	"fmt"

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
		"how to encode "+part+"s: `schema` uses the subject TOPIC-"+part+" (default none)")
	f.StringVar(&e.schema, part+"-schema", "", "encode "+part+"s with `SUBJECT[:VERSION]`")
	f.Int32Var(&e.id, part+"-schema-id", 0, "encode "+part+"s with the schema that has this `ID`")
	f.StringVar(&e.message, part+"-message", "", "encode "+part+"s as the Protobuf message `NAME` (default: the schema's first)")
	cmd.MarkFlagsMutuallyExclusive(part+"-schema", part+"-schema-id")
	completeValues(cmd, part+"-format", string(serde.Schema), string(serde.None))
}

// selector returns the schema that the flags select, or nil if the data is sent unchanged.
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

// loadEncoders sets the encoders that the flags select in the plan's parser.
func (c *produce) loadEncoders(cmd *cobra.Command, plan *records.Plan) error {
	key, keyErr := c.keyEncoding.selector(cmd, plan.Topic)
	value, valueErr := c.valueEncoding.selector(cmd, plan.Topic)
	switch err := cmp.Or(keyErr, valueErr); {
	case err != nil:
		return err
	case key == nil && value == nil && cmd.Flags().Changed("schema-registry"):
		return usagef("--schema-registry needs --value-format schema or --key-format schema")
	case key == nil && value == nil:
		return nil
	case c.raw:
		return usagef("--raw cannot be combined with a schema")
	}
	return c.registry.use(cmd.Context(), &c.conn, func(registry *schemaregistry.Client) (err error) {
		if plan.Parser.EncodeKey, err = loadEncoder(cmd.Context(), registry, key); err != nil {
			return fmt.Errorf("key: %w", err)
		}
		if plan.Parser.EncodeValue, err = loadEncoder(cmd.Context(), registry, value); err != nil {
			return fmt.Errorf("value: %w", err)
		}
		return nil
	})
}

// loadEncoder returns nil if selector is nil.
func loadEncoder(ctx context.Context, registry *schemaregistry.Client, selector *schemaregistry.Selector) (records.EncodeFunc, error) {
	if selector == nil {
		return nil, nil
	}
	encoder, err := registry.NewEncoder(ctx, *selector)
	if err != nil {
		return nil, err
	}
	return encoder.Encode, nil
}
