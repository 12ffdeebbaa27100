package main

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

const aclCount = 10_000

// withACLs returns the workload named base with an authorizer and aclCount ACLs. The client is not a super user: an
// ACL allows it the run's topic, and the other ACLs have similar names. Resources without ACLs are open, which lets the
// client create them.
func withACLs(base string, run func(context.Context, *env) (values, error), goals ...goal) *workload {
	return &workload{
		name: "acls-" + base, title: base + " with 10,000 ACLs, not as a super user", placement: pinned, goals: goals,
		config: map[string]string{
			"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"allow.everyone.if.no.acl.found": "true",
		},
		run: func(ctx context.Context, e *env) (values, error) {
			if err := createACLs(ctx, e.broker.Addr, "User:ANONYMOUS"); err != nil {
				return nil, fmt.Errorf("create ACLs: %w", err)
			}
			return run(ctx, e)
		},
	}
}

// createACLs creates the ACLs unless they exist. One of them allows principal the topics of all runs.
func createACLs(ctx context.Context, addr, principal string) error {
	req := kmsg.NewPtrCreateACLsRequest()
	req.SetVersion(3)
	for i := range aclCount {
		c := kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: fmt.Sprint("bench-", i/10),
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: fmt.Sprint("User:app-", i), Host: "*",
			Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow,
		}
		if i%2 == 0 {
			c.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
		}
		if i == 0 {
			c.ResourceName, c.Principal = runTopicPrefix, principal
		}
		req.Creations = append(req.Creations, c)
	}
	return wire.Retry(ctx, addr, func(c *wire.Conn) (retry bool, err error) {
		resp, err := c.Do(req)
		if err != nil {
			return true, err
		}
		for _, r := range resp.(*kmsg.CreateACLsResponse).Results {
			if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
				return kerr.IsRetriable(err), err
			}
		}
		return false, nil
	})
}
