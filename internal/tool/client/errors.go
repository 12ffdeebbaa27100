package client

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// FlattenShardErrors replaces a kadm.ShardErrors with its distinct underlying errors. It returns other errors
// unchanged.
func FlattenShardErrors(err error) error {
	var sharded *kadm.ShardErrors
	if !errors.As(err, &sharded) || len(sharded.Errs) == 0 {
		return err
	}
	var errs []error
	for _, e := range sharded.Errs {
		if !slices.ContainsFunc(errs, func(known error) bool {
			return known.Error() == e.Err.Error()
		}) {
			errs = append(errs, e.Err)
		}
	}
	return errors.Join(errs...)
}

// IsUnsupported reports whether the cluster does not support the request. kgo does not export this error.
func IsUnsupported(err error) bool { return strings.Contains(err.Error(), "broker is too old") }

// CodeError converts a response's error code and optional message to an error. It returns nil for code 0.
func CodeError(code int16, message *string) error {
	if message == nil {
		return kerr.ErrorForCode(code)
	}
	return WithMessage(kerr.ErrorForCode(code), *message)
}

// brokerError is an error code with the broker's error message.
type brokerError struct {
	code    *kerr.Error
	message string
}

func (e *brokerError) Error() string { return e.code.Message + ": " + e.message }

func (e *brokerError) Unwrap() error { return e.code }

// WithMessage adds the broker's message to a Kafka error returned by kadm.
func WithMessage(err error, message string) error {
	var known *kerr.Error
	if message == "" || !errors.As(err, &known) {
		return err
	}
	return &brokerError{known, message}
}

// Plural returns "1 noun" or "N nouns".
func Plural(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// ShellQuote returns s as one word of a POSIX shell command.
func ShellQuote(s string) string {
	if s != "" && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._:/=,@-") == "" {
		return s
	}
	if IsPrintable(s) {
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	// The result has no quote of its own, so a shell that lacks $'...' also takes it as one literal word.
	var escaped strings.Builder
	for _, b := range []byte(s) {
		if b < ' ' || b > '~' || b == '\'' || b == '\\' {
			fmt.Fprintf(&escaped, `\x%02x`, b)
		} else {
			escaped.WriteByte(b)
		}
	}
	return "$'" + escaped.String() + "'"
}

// IsPrintable reports whether s is UTF-8 without control or invisible characters, with which a name that a client has
// chosen could forge output or control a terminal.
func IsPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}
