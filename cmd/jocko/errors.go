package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// failure is the error of a command, as printed with --format json.
type failure struct {
	Message  string `json:"message"`
	Code     string `json:"code,omitempty"`    // the name of the first Kafka error code among the causes
	Hint     string `json:"hint,omitempty"`    // a suggested next step
	Profile  string `json:"profile,omitempty"` // the saved profile with which a connection failed
	ExitCode int    `json:"exit_code"`
	// Incomplete names what unavailable brokers hold, and the command needed.
	Incomplete *client.Incomplete `json:"incomplete,omitempty"`
}

// unknownError is the failure of a command whose result is incomplete, or of a check that found no problem but could
// not examine everything.
type unknownError struct{ error }

func (e *unknownError) Unwrap() error { return e.error }

// describeFailure converts the error of cmd, which must not be nil.
func describeFailure(cmd *cobra.Command, err error) failure {
	f := failure{Message: errorText(err), ExitCode: exitError}
	switch {
	case errors.As(err, new(*usageError)), !errors.As(err, new(*runError)):
		f.Hint = fmt.Sprintf("Run '%s --help' for usage.", cmd.CommandPath())
		f.ExitCode = exitUsage
		return f
	case errors.Is(err, context.Canceled):
		f.Message = "interrupted"
		return f
	}
	if errors.As(err, new(*unknownError)) {
		f.ExitCode = exitUnknown
	}
	if errors.As(err, new(*driftError)) {
		f.ExitCode = exitDrift
	}
	err = client.FlattenShardErrors(err) // they do not expose their causes to errors.As
	f.Hint = hintFor(err)
	if cmd.Name() == "produce" && errors.Is(err, kerr.PolicyViolation) { // kgo drops the broker's message
		f.Hint = "A mirrored topic is read-only until it is promoted: see `jocko mirror status`."
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		f.Code = code.Message
	}
	if errors.As(err, &f.Incomplete) {
		f.Hint = "To find the cause, run `jocko doctor`."
		return f
	}
	if client.IsConnectionError(err) || errors.As(err, new(*propertiesError)) {
		f.Profile = profileInUse(cmd)
	}
	return f
}

// print prints the failure as text, or as one line of JSON.
func (f failure) print(w io.Writer, asJSON bool) {
	if asJSON {
		_ = writeJSONLine(w, map[string]failure{"error": f}) // there is nowhere to report a failed write
		return
	}
	fmt.Fprintf(w, "%s %s\n", paint(w, styleBad, "jocko:"), f.Message)
	if f.ExitCode == exitUsage {
		fmt.Fprintln(w, f.Hint)
		return
	}
	if f.Profile != "" {
		fmt.Fprintf(w, "  The connection uses the saved profile %s: see `jocko profile list`.\n", f.Profile)
	}
	if f.Hint != "" {
		fmt.Fprintf(w, "  %s\n", f.Hint)
	}
}

// errorText formats err for the user.
func errorText(err error) string {
	if e, ok := errors.AsType[*pflag.InvalidValueError](err); ok && flagErrorText(e) != "" {
		return strings.ReplaceAll(err.Error(), e.Error(), flagErrorText(e))
	}
	return cmp.Or(flagGroupText(err), client.ErrorText(err))
}

// flagGroupTexts rewords cobra's errors about several flags, which have no types. The pattern captures the flags' names.
var flagGroupTexts = []struct {
	pattern *regexp.Regexp
	format  string
}{
	{regexp.MustCompile(`none of the others can be; \[(.*)\] were all set$`), "these flags cannot be combined: %s"},
	{regexp.MustCompile(`^if any flags in the group \[(.*)\] are set they must all be set`), "these flags must be used together: %s"},
	{regexp.MustCompile(`^at least one of the flags in the group \[(.*)\] is required$`), "one of these flags is required: %s"},
}

// flagGroupText describes an invalid combination of flags, or returns "" for another error.
func flagGroupText(err error) string {
	for _, text := range flagGroupTexts {
		if match := text.pattern.FindStringSubmatch(err.Error()); match != nil {
			return fmt.Sprintf(text.format, "--"+strings.ReplaceAll(match[1], " ", ", --"))
		}
	}
	return ""
}

// flagKinds describes the expected value for each flag type.
var flagKinds = map[string]string{
	"int": "a whole number", "int16": "a whole number up to 32767",
	"int32": "a whole number up to 2147483647", "int64": "a whole number",
	"int32Slice": "whole numbers, comma separated", "int64Slice": "whole numbers, comma separated",
	"bool": "true or false", "duration": "a duration like 500ms, 5s or 1m30s",
}

// flagErrorText describes an invalid flag value, or returns "" for an unknown flag type.
func flagErrorText(e *pflag.InvalidValueError) string {
	flag := e.GetFlag()
	kind, ok := flagKinds[flag.Value.Type()]
	if !ok {
		return ""
	}
	return fmt.Sprintf("invalid argument %q for \"--%s\" flag: want %s",
		e.GetValue(), flag.Name, kind)
}
