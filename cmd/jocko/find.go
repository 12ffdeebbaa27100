package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/internal/tool/serde"
)

// filterHelp is the text of `jocko help filter`.
const filterHelp = `jocko consume and jocko topic copy select records with three flags. If you give several of them, a
record must satisfy each. They examine keys and values as the web console does: after decoding
with the record's schema, or as an integer, MessagePack or CBOR.

--key selects the records with a key, in every partition. It takes the key's text, or the JSON of a
decoded key. Repeat the flag for several keys.

--search selects the records whose key, value or headers contain a text, in any case.

--filter takes up to eight conditions, joined by "and" and "or". "and" binds more tightly.

  key = customer-7                 the whole key, value or header
  header.source != "mobile app"    text with spaces needs double quotes
  value.total >= 9.5               a field of JSON or of a decoded format; also <, <= and >
  value.items[*].name ~ cable      any element contains the text, in any case; !~ is the opposite
  value.coupon                     the field exists
  value = null                     a tombstone

An unquoted number is compared as a number, even with a field that has it in a string. Any other
text is compared exactly. Data that is not JSON has no fields.`

// newFilterHelp returns a help topic, which is not runnable.
func newFilterHelp() *cobra.Command {
	return &cobra.Command{Use: "filter", Short: "How --key, --search and --filter select records", Long: filterHelp}
}

// findFlags holds the flags that decode records, and select them by their contents.
type findFlags struct {
	query                  serde.Query
	keyFormat, valueFormat string
}

var queryFlagNames = []string{"key", "search", "filter"}

func (f *findFlags) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.query.Keys, "key", "k", nil, "select the records with this `key`; may be repeated")
	flags.Var(&singleValue{text: &f.query.Search}, "search", "select the records that contain this `text`, in any case")
	flags.Var(&singleValue{text: &f.query.Filter}, "filter",
		"select the records that meet a `condition` like 'value.total > 9'; see jocko help filter")
	flags.StringVar(&f.keyFormat, "key-format", string(serde.Schema), "how to decode keys: "+serde.FormatNames)
	flags.StringVar(&f.valueFormat, "value-format", string(serde.Schema), "how to decode values: "+serde.FormatNames)
	for _, name := range []string{"key-format", "value-format"} {
		completeValues(cmd, name, "auto", "schema", "json", "integer", "msgpack", "cbor", "none")
	}
}

// singleValue is a string flag that rejects a second occurrence, which would silently replace the first condition.
type singleValue struct{ text *string }

func (v *singleValue) String() string { return *v.text }
func (v *singleValue) Type() string   { return "string" }

// Set implements pflag.Value. It fails if the flag already has a value.
func (v *singleValue) Set(s string) error {
	if *v.text != "" {
		return errors.New(`the flag may be given only once: join conditions with "and" in one --filter`)
	}
	*v.text = s
	return nil
}

// parseFormats returns a deserializer without a registry. It also checks the filter, so that a mistake needs no connection.
func (f *findFlags) parseFormats() (d serde.Deserializer, err error) {
	if d.Key, err = serde.ParseFormat(f.keyFormat); err != nil {
		return d, usagef("--key-format: %w", err)
	}
	if d.Value, err = serde.ParseFormat(f.valueFormat); err != nil {
		return d, usagef("--value-format: %w", err)
	}
	if _, err := records.ParseFilter(f.query.Filter); err != nil {
		return d, usagef("--filter: %w (see jocko help filter)", err)
	}
	return d, nil
}

// newFinder returns nil if the flags select every record. Unless a flag names a format, the finder guesses it, as the console does.
func (f *findFlags) newFinder(cmd *cobra.Command, d serde.Deserializer) (*finder, error) {
	if f.query.IsEmpty() {
		return nil, nil
	}
	if !cmd.Flags().Changed("key-format") {
		d.Key = serde.Auto
	}
	if !cmd.Flags().Changed("value-format") {
		d.Value = serde.Auto
	}
	matcher, err := serde.NewMatcher(f.query, d)
	return &finder{matcher: matcher}, err
}

// finder selects records, and counts those that it could not examine properly.
type finder struct {
	matcher           *serde.Matcher
	examined, matched int64
	withoutSchema     int64
	undecoded         int64
	firstFailure      error // of the undecoded records
}

// match reports whether a record is selected. It fails if the registry is unavailable, because every result could then be wrong.
func (f *finder) match(r *records.Record) (bool, error) {
	// An interrupt must not turn the records in flight into failures. The registry's client has its own timeout.
	verdict, err := f.matcher.Match(context.Background(), context.Background(), r)
	f.examined++
	switch {
	case verdict.LacksSchema:
		f.withoutSchema++
	case verdict.DecodeErr == nil:
	case errors.Is(verdict.DecodeErr, schemaregistry.ErrUnavailable):
		return false, fmt.Errorf("cannot examine offset %d: %w", r.Offset, verdict.DecodeErr)
	default:
		f.undecoded++
		if f.firstFailure == nil {
			f.firstFailure = fmt.Errorf("%s: %w", r.Position(), verdict.DecodeErr)
		}
	}
	if verdict.IsMatch {
		f.matched++
	}
	return verdict.IsMatch, err
}

// report explains an empty result, and warns of the records whose fields were not examined.
func (f *finder) report(stderr io.Writer) {
	if f.matched == 0 {
		fmt.Fprintf(stderr, "no match among %s\n", client.Plural(f.examined, "record"))
	}
	if f.withoutSchema > 0 {
		fmt.Fprintf(stderr, "warning: the fields of %s were not examined, because the data looks encoded, but no schema was found; "+
			"--schema-registry names an external registry\n", client.Plural(f.withoutSchema, "record"))
	}
	if f.undecoded > 0 {
		fmt.Fprintf(stderr, "warning: the fields of %s were not examined, because decoding failed; the first is %s\n",
			client.Plural(f.undecoded, "record"), errorText(f.firstFailure))
	}
}
