package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// awaitCoordinators retries find while it returns COORDINATOR_NOT_AVAILABLE for one of the keys, as Apache Kafka does
// while it creates the coordinator's topic. franz-go does not retry that error for admin requests.
//
// It returns shortly before the client's retry timeout or ctx's deadline, so that the caller's next request can
// report the error.
func (c Client) awaitCoordinators(ctx context.Context,
	find func(context.Context, ...string) kadm.FindCoordinatorResponses, keys []string,
) {
	retryTimeout := c.Wire.OptValue(kgo.RetryTimeoutFn).(func(int16) time.Duration)
	deadline := time.Now().Add(retryTimeout(int16(kmsg.FindCoordinator)))
	if d, ok := ctx.Deadline(); ok && d.Before(deadline) {
		deadline = d
	}
	unavailable := func(r kadm.FindCoordinatorResponse) bool { return errors.Is(r.Err, kerr.CoordinatorNotAvailable) }
	for time.Until(deadline) > 3*retryBackoff && slices.ContainsFunc(slices.Collect(maps.Values(find(ctx, keys...))), unavailable) {
		select {
		case <-time.After(retryBackoff):
		case <-ctx.Done():
			return
		}
	}
}
