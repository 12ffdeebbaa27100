// Package admin serves Jocko's own admin operations: those that Kafka's protocol lacks, such as restoring a topic, promoting a
// mirror or decommissioning a broker. A tool sends each in the one envelope protocol.AdminRequest; see package envelope.
//
// Operations, in operations.go, is their table. Package broker turns each of its rows into a row like those of Kafka's APIs,
// so an operation is admitted, authorized, limited, throttled, audited and measured in the same way. The other files have the
// handlers, by subject. A handler only translates and forwards: the decisions belong to the packages below.
//
// To add an operation:
//
//  1. Declare its request and its response in internal/protocol/schema/admin_SUBJECT.txt, with the next key of that file. Each
//     subject has a block of keys from 300. Run go generate ./internal/protocol.
//  2. Write its handler here and, if it changes something, the function that logs the change. Package node fills in the Service
//     with what the handlers need.
//  3. If the active controller must decide, the handler calls forward, as in backup.go. Register the deciding function with
//     controller.Controller.HandleOperations, as node/backup.go does for remote/operations.go.
//  4. Add its row to Operations, and its case to listPermissionCases in broker/admin_test.go. Run make gen.
//  5. In package tool/client, send it with sendOperation, or with sendToController if it waits for the controller. Add its
//     command to cmd/jocko.
package admin
