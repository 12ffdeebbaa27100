// Package monitor has no code. The packages below it tell an operator how the cluster is doing.
//
//   - healthmonitor collects the brokers' faults, and health judges them.
//   - lag measures the consumer groups, and history keeps the last hour for the console.
//   - clients knows who uses a broker, and who is locked out.
//   - ops is the HTTP endpoint for metrics, readiness and profiles.
package monitor
