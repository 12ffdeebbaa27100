package metrics

const interNode section = "Inter-node RPC"

// Inter-node RPC: connections, rejections and calls.
var (
	RPCConnections = interNode.gauge("jocko_cluster_connections", "",
		"Open connections to other nodes, by direction: accepted or dialled.",
		"direction")
	RPCRejections = interNode.counter("jocko_cluster_connections_rejected_total", "",
		"Inter-node connections rejected during setup, by reason. Each remote address is logged once.", "reason")
	RPCCalls = interNode.counter("jocko_cluster_calls_total", "",
		"Requests sent to other nodes.")
	RPCCallsInFlight = interNode.gauge("jocko_cluster_calls_in_flight", "",
		"Requests sent to other nodes that are awaiting a response.")
	RPCCallErrors = interNode.counter("jocko_cluster_call_errors_total", "",
		"Requests to other nodes that were not delivered (unreachable) or got no response (no_response).", "reason")
	RPCPanics = interNode.counter("jocko_cluster_handler_panics_total", "",
		"Panics in inter-node request handlers. Each fails its request.")
	RPCRequestMemory = interNode.gauge("jocko_cluster_request_memory_bytes", "",
		"Memory used by large inter-node requests that have been read and have no response yet.")
)
