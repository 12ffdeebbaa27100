package mirror

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// NewFetchConn returns the methods of a fetchConn.
func NewFetchConn(client *kgo.Client, addr string) (func(context.Context, kmsg.Request) (*kmsg.FetchResponse, error), func()) {
	c := &fetchConn{client: client, addr: addr}
	return c.fetch, c.close
}
