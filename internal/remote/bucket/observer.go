package bucket

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"sync/atomic"
	"time"
)

// An Observer remembers whether the last requests to a store have failed. It keeps reads apart from changes, because a bucket that is
// full, or has lost a permission, still serves listings. It is safe for concurrent use, and the zero value has seen no failure.
type Observer struct{ lastRead, lastChange lastFailure }

// A lastFailure has the outcome of the last request of one kind, or nil if that request has succeeded.
type lastFailure struct{ atomic.Pointer[failedRequest] }

type failedRequest struct {
	err error
	at  time.Time
}

// record stores the outcome of a request that had the context, and returns err.
func (l *lastFailure) record(ctx context.Context, err error) error {
	switch {
	case err == nil, errors.Is(err, ErrNotFound), IsArchived(err): // The store has served the request.
		l.Store(nil)
	case !errors.Is(ctx.Err(), context.Canceled): // A request that its caller has abandoned says nothing about the store.
		l.Store(&failedRequest{err: err, at: time.Now()})
	}
	return err
}

// FindFailure returns the error of the last change or the last read, if that request has failed after the given time. Otherwise it
// returns nil.
func (o *Observer) FindFailure(after time.Time) error {
	for _, f := range []*failedRequest{o.lastChange.Load(), o.lastRead.Load()} {
		if f != nil && f.at.After(after) {
			return f.err
		}
	}
	return nil
}

// Observe returns a store that passes all requests on, and reports their outcomes to o.
func (o *Observer) Observe(store Store) Store { return observedStore{Store: store, observer: o} }

type observedStore struct {
	Store
	observer *Observer
}

func (s observedStore) Put(ctx context.Context, key string, size int64, open func() io.Reader) error {
	err := s.Store.Put(ctx, key, size, open)
	_, isFileError := errors.AsType[*fs.PathError](err)
	if err != nil && !IsRequestError(err) && !isFileError { // The body has failed, as when its topic is deleted.
		return err
	}
	return s.observer.lastChange.record(ctx, err)
}

func (s observedStore) Delete(ctx context.Context, key string) error {
	return s.observer.lastChange.record(ctx, s.Store.Delete(ctx, key))
}

func (s observedStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	body, err := s.Store.Get(ctx, key)
	return body, s.observer.lastRead.record(ctx, err)
}

func (s observedStore) GetRange(ctx context.Context, key string, position, size int64) (io.ReadCloser, error) {
	body, err := s.Store.GetRange(ctx, key, position, size)
	return body, s.observer.lastRead.record(ctx, err)
}

func (s observedStore) List(ctx context.Context, dir, after string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		var last error
		for e, err := range s.Store.List(ctx, dir, after) {
			last = err
			if !yield(e, err) {
				break
			}
		}
		_ = s.observer.lastRead.record(ctx, last) // The caller has received the error.
	}
}
