package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// components holds a node's running components in start order. They are stopped one at a time in reverse order.
type components struct {
	list    []*component
	failure chan struct{}
	once    sync.Once // closes failure
}

type component struct {
	name   string
	cancel context.CancelFunc
	done   chan error // receives the result of run
	close  func() error
}

// add starts a component. run executes until its context is canceled, and closeFn is called after it returns. Either
// may be nil.
func (p *components) add(name string, run func(context.Context) error, closeFn func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	c := &component{name: name, cancel: cancel, done: make(chan error, 1), close: closeFn}
	p.list = append(p.list, c)
	if run == nil {
		c.done <- nil
		return
	}
	failed := p.failed()
	go func() {
		err := run(ctx)
		if err != nil && ctx.Err() == nil {
			p.once.Do(func() { close(failed) })
		}
		c.done <- err
	}()
}

// failed returns a channel that is closed when a component has stopped on its own. stop returns its error.
func (p *components) failed() chan struct{} {
	if p.failure == nil {
		p.failure = make(chan struct{})
	}
	return p.failure
}

// stop stops all components in reverse order.
func (p *components) stop() error {
	var errs []error
	for i := len(p.list) - 1; i >= 0; i-- {
		c := p.list[i]
		c.cancel()
		if err := <-c.done; err != nil && !errors.Is(err, context.Canceled) {
			errs = append(errs, fmt.Errorf("%s: %w", c.name, err))
		}
		if c.close != nil {
			if err := c.close(); err != nil {
				errs = append(errs, fmt.Errorf("closing %s: %w", c.name, err))
			}
		}
	}
	return errors.Join(errs...)
}
