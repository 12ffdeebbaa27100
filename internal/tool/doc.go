// Package tool has no code. The packages below it implement the commands of cmd/jocko and the web console. Most reach a cluster through
// package client, as any Kafka client would. No package of the broker imports them.
//
// Package backup is the offline backup of a stopped node. The online backup and its restore are in package remote.
package tool
