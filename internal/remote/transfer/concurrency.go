// Package transfer limits the load that uploads and restores put on a node. ForEach bounds the requests that run at once, and a Pacer
// spreads their bytes over time, so that producers keep their latency.
package transfer

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// MaxConcurrent bounds the partitions that a broker uploads or restores at once, and other concurrent requests.
const MaxConcurrent = 16

// ForEach calls f for each item, up to MaxConcurrent at once. The first error cancels the other calls, and is returned.
func ForEach[T any](ctx context.Context, items []T, f func(context.Context, T) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(MaxConcurrent)
	for _, item := range items {
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return f(ctx, item)
		})
	}
	return g.Wait()
}
