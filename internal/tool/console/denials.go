package console

import (
	"cmp"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A broker's denial names only the type of the resource. These tables add the operation that each call needs on that type. A
// call that is not listed needs DESCRIBE.
var (
	clusterOperations = map[string]string{
		"brokers/configs": "DESCRIBE_CONFIGS", "quotas": "DESCRIBE_CONFIGS", "quotas/alter": "ALTER_CONFIGS",
		"operations/plan": "ALTER", "operations/apply": "ALTER", "backup/plan-restore": "ALTER", "backup/restore": "ALTER",
		"users/set": "DESCRIBE and ALTER", "users/delete": "DESCRIBE and ALTER", "acls/create": "ALTER", "acls/delete": "ALTER",
		"topics/create": "CREATE", "records/produce": "IDEMPOTENT_WRITE", "backup/cancel": "ALTER",
	}
	topicOperations = map[string]string{
		"topics/configs": "DESCRIBE_CONFIGS", "topics/create": "CREATE", "topics/delete": "DELETE", "topics/trim": "DELETE",
		"topics/alter": "ALTER_CONFIGS (for configs) or ALTER (for partitions)", "backup/plan-restore": "DELETE", "backup/restore": "DELETE",
		"records/read": "READ", "records/tail": "READ", "records/wait": "READ", "records/export": "READ", "records/describe": "READ",
		"records/download": "READ", "records/produce": "WRITE", "groups/reset": "READ",
	}
	groupOperations       = map[string]string{"groups/reset": "READ", "groups/delete": "DELETE"}
	transactionOperations = map[string]string{"transactions/terminate": "WRITE"}
)

// permissionError is a broker's denial together with the permission that the call needs.
type permissionError struct {
	error
	needs string
}

func (e *permissionError) Unwrap() error { return e.error }

// addMissingPermission wraps the error of the call with the given path in a permissionError, if it is a broker's denial.
func addMissingPermission(path string, err error) error {
	for _, kind := range []struct {
		denial     *kerr.Error
		resource   string
		operations map[string]string
	}{
		{kerr.ClusterAuthorizationFailed, "the cluster", clusterOperations},
		{kerr.TopicAuthorizationFailed, "the topic", topicOperations},
		{kerr.GroupAuthorizationFailed, "the group", groupOperations},
		{kerr.TransactionalIDAuthorizationFailed, "the transactional ID", transactionOperations},
	} {
		if errors.Is(err, kind.denial) {
			return &permissionError{err, cmp.Or(kind.operations[path], "DESCRIBE") + " on " + kind.resource}
		}
	}
	return err
}
