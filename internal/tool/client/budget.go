package client

import (
	"context"
	"errors"
	"iter"
	"reflect"
	"regexp"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrTooLarge means that a response exceeds the client's limit on its size, or that groups exceed the limit of
// Client.WithGroupMemory. It may be a cause of an *Incomplete. A call for fewer groups may succeed; see InBatches.
var ErrTooLarge = errors.New("too large for this client's memory limit")

// Estimates of the memory that a few bytes of a response take once they are converted.
const (
	elementBytes = 128 // an element of a list, which is copied to a set and sorted
	rowBytes     = 512 // a GroupOffset, and the lookup of its end offset
)

// WithGroupMemory returns a client on which each call that describes groups or fetches their offsets may expand the
// responses to about that many bytes, and otherwise fails with ErrTooLarge. Any member of a group chooses its contents, so a
// process that serves other users needs this limit. The default, 0, is unlimited.
func (c Client) WithGroupMemory(bytes int) Client {
	c.groupMemory = bytes
	return c
}

// A budget counts the memory of one call. It is safe for concurrent use.
type budget struct {
	limit int // bytes; 0 is unlimited
	used  atomic.Int64
}

func (c Client) newBudget() *budget { return &budget{limit: c.groupMemory} }

// charge must precede the allocation of bytes. Once it has failed with ErrTooLarge, it always does.
func (b *budget) charge(bytes int) error {
	b.used.Add(int64(bytes))
	return b.err()
}

// err returns ErrTooLarge if the budget is exceeded.
func (b *budget) err() error {
	if b.limit > 0 && b.used.Load() > int64(b.limit) {
		return ErrTooLarge
	}
	return nil
}

// meter returns a destination that charges every string and list of its responses.
func (b *budget) meter(to kmsg.Requestor) kmsg.Requestor {
	if b.limit == 0 {
		return to
	}
	return meteredRequestor{to, b}
}

type meteredRequestor struct {
	to     kmsg.Requestor
	budget *budget
}

// Request implements kmsg.Requestor. It fails like its destination, or with ErrTooLarge.
func (m meteredRequestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if err := m.budget.err(); err != nil {
		return nil, err
	}
	resp, err := m.to.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := m.budget.charge(estimateMemory(reflect.ValueOf(resp))); err != nil {
		return nil, err
	}
	return resp, nil
}

// estimateMemory returns the bytes to charge for a part of a response.
func estimateMemory(v reflect.Value) (bytes int) {
	switch v.Kind() {
	case reflect.Pointer:
		return estimateMemory(v.Elem())
	case reflect.String:
		return v.Len()
	case reflect.Struct:
		for i := range v.NumField() {
			bytes += estimateMemory(v.Field(i))
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return v.Len()
		}
		for i := range v.Len() {
			bytes += elementBytes + estimateMemory(v.Index(i))
		}
	}
	return bytes
}

// oversizedResponse matches kgo's error for a response above kgo.BrokerMaxReadBytes, which it does not export. The first
// bytes of other protocols read as a far larger size.
var oversizedResponse = regexp.MustCompile(`invalid large response size (1?\d{1,8}) > limit (\d+)`)

// oversizedError is kgo's error for an oversized response. It matches ErrTooLarge.
type oversizedError struct{ error }

func (e oversizedError) Unwrap() []error { return []error{e.error, ErrTooLarge} }

// markOversized passes on the result of a request, with an oversizedError if that applies.
func markOversized(resp kmsg.Response, err error) (kmsg.Response, error) {
	if err != nil && oversizedResponse.MatchString(err.Error()) {
		return resp, oversizedError{err}
	}
	return resp, err
}

// InBatches calls read for consecutive batches of items, and yields its results in order. The first batch has all items.
// A batch that fails with ErrTooLarge is discarded and read again in smaller ones, so that error is yielded only for a
// single item. The caller bounds its memory by keeping only a summary of each result.
func InBatches[Item, Result any](items []Item, read func(batch []Item) (Result, error)) iter.Seq2[Result, error] {
	return func(yield func(Result, error) bool) {
		rest := items
		for size := len(rest); len(rest) > 0; {
			size = min(size, len(rest))
			result, err := read(rest[:size])
			isTooLarge := errors.Is(err, ErrTooLarge)
			if isTooLarge && size > 1 {
				size = max(size/8, 1) // steeply, because the broker builds each oversized response in full
				continue
			}
			if !yield(result, err) {
				return
			}
			rest = rest[size:]
			if !isTooLarge {
				size *= 2
			}
		}
	}
}
