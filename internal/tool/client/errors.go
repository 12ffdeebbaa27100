package client

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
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

// IsUnsupported reports whether the cluster does not support the request.
func IsUnsupported(err error) bool { return envelope.IsUnsupported(err) }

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
