package pool

import "sync"

// Pool is a sync.Pool of *T. With the "poison" build tag it overwrites released values.
type Pool[T any] struct {
	pool     sync.Pool
	newValue func() *T
	poison   func(*T)
}

// NewPool returns an empty pool. newValue allocates a value; nil means new(T). poison overwrites a released value to
// expose use after release, and must leave it reusable.
func NewPool[T any](newValue func() *T, poison func(*T)) *Pool[T] {
	if newValue == nil {
		newValue = func() *T { return new(T) }
	}
	return &Pool[T]{newValue: newValue, poison: poison}
}

// Get returns a pooled or new value. A pooled value is not reset.
func (p *Pool[T]) Get() *T {
	if x, ok := p.pool.Get().(*T); ok {
		return x
	}
	return p.newValue()
}

// Put releases a value. The caller must not use it afterwards.
func (p *Pool[T]) Put(x *T) {
	if On {
		p.poison(x)
	}
	p.pool.Put(x)
}
