// Package admin serves Jocko's own admin operations: those that Kafka's protocol lacks, such as restoring a topic, promoting a
// mirror or decommissioning a broker. A tool sends each in the one envelope protocol.AdminRequest; see package envelope.
//
// Operations, in operations.go, is their table. Package broker turns each of its rows into a row like those of Kafka's APIs,
// so an operation is admitted, authorized, limited, throttled, audited and measured in the same way. The other files have the
// handlers, by subject. A handler only translates and forwards: the decisions belong to the packages below.
//
// To add an operation:
//
//  1. Declare its request and its response in a file internal/protocol/schema/admin_*.txt, and run make gen.
//  2. Write its handler here and, if it changes something, the function that logs the change.
//  3. Add its row to Operations, and its permissions to TestAdminOperationPermissions in package broker.
//  4. Send it with sendOperation in package tool/client.
package admin
