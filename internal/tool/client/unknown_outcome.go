package client

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ResultUnknown is the result of a change that a broker may have made without responding in time.
const ResultUnknown = "unknown"

// describeFailure returns the result of a change that has failed with err, and an error that says so if the change may have been made.
func describeFailure(err error) (result string, _ error) {
	if isTimeout(err) || closedByPeer(err) || errors.Is(err, kerr.RequestTimedOut) {
		return ResultUnknown, fmt.Errorf("the change may have been made: %w", err)
	}
	return "failed", err
}

// findShardError returns why an item has no response. kgo sends no request for an item whose broker it cannot find, as for one that
// ACLs hide, and returns the reason among the errors of the shards. hasItem reports whether a shard's request is that of the item.
func findShardError(err error, hasItem func(kmsg.Request) bool) error {
	sharded, isSharded := errors.AsType[*kadm.ShardErrors](err)
	if !isSharded && err != nil {
		return err
	}
	for i := 0; isSharded && i < len(sharded.Errs); i++ {
		if hasItem(sharded.Errs[i].Req) {
			return sharded.Errs[i].Err
		}
	}
	return errOmitted
}
