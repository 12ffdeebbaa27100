// Package cluster has no code. The packages below it make several nodes one cluster, and decide everything that all nodes must agree on.
//
//   - metadata is the cluster's state: topics, partitions, brokers, configs and ACLs.
//   - raft replicates that state in the metadata log.
//   - controller makes every change to it, such as creating a topic or electing a leader.
//   - balance plans the controller's moves of replicas.
//   - serf discovers the nodes, and membership decides which of them belong to the cluster and vote.
//   - rpc carries the requests between nodes.
package cluster
