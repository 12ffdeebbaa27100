// Package restart restarts brokers and compares all client-visible state before and after. Only tests import it.
//
// Workload performs random operations across all APIs and records the responses in Model. Model implements Kafka's
// rules independently of the broker's code. Observe reads all client-visible state from a broker. Run drives one
// broker through operations, restarts and comparisons.
//
// The main type is Model. After every acknowledged operation, Model.expect must match Observe, both before and after
// a restart.
package restart
