package broker

import (
	"encoding/json"
	"net/http"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// The tools of 1.0.0 carry admin operations in tagged fields of five Kafka requests. If a broker skipped those fields, the tools
// would take it for Apache Kafka, and could report success or produce records without their schema. Each of the five handlers
// therefore answers with protocol.ErrOutdatedTool, in the field that those tools read.

func outdatedToolError() (int16, *string) { return protocol.CodeAndText(protocol.ErrOutdatedTool) }

// rejectOutdatedDescribe returns the rejection of a DescribeCluster request that carries an operation, and otherwise nil.
func (b *Broker) rejectOutdatedDescribe(m *protocol.DescribeClusterRequest) *protocol.DescribeClusterResponse {
	describesMonitor := m.IncludeHealth || m.RetiredHistory
	describesCopies := m.RetiredMirrors || m.RetiredBackup || m.RetiredTiers
	queriesRegistry := m.RegistryMethod != "" && b.Registry.Enabled()
	if !describesMonitor && !describesCopies && !queriesRegistry {
		return nil
	}
	resp := protocol.NewDescribeClusterResponse()
	resp.ErrorCode, resp.ErrorMessage = outdatedToolError()
	if queriesRegistry {
		resp.RegistryStatus = http.StatusUpgradeRequired
		resp.RegistryBody, _ = json.Marshal(map[string]any{"error_code": resp.RegistryStatus, "message": resp.ErrorMessage}) // cannot fail
	}
	return resp
}

// rejectOutdatedRepair returns the result of a repair inside AlterReplicaLogDirs.
func rejectOutdatedRepair() []protocol.AlterReplicaLogDirsResponseRepairResult {
	code, text := outdatedToolError()
	return []protocol.AlterReplicaLogDirsResponseRepairResult{{ErrorCode: code, ErrorMessage: text}}
}
