// Package interop tests a Jocko broker with third-party clients and against Apache Kafka.
//
// It contains only tests. Each client performs the same operations (see client in client_test.go), and the resulting
// log is verified with raw requests. INTEROP_TARGET=kafka runs the same tests against Apache Kafka, which must also
// pass them.
package interop
