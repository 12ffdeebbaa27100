// Package partition has no code. The packages below it turn the logs of package storage into replicated partitions.
//
//   - replica has this broker's partitions. It appends produced records, and holds an acks=all write until the in-sync replicas have it.
//   - replication copies the records from each leader to its followers.
//   - repair fixes a corrupt replica with batches from other brokers.
//   - topiccopy has what a mirror and a restore both need in order to fill a topic with another one's records.
package partition
