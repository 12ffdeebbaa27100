// Package restart ends brokers, starts them again, and compares all that a client can see before
// and after. Only tests import it.
//
// Workload does random things to a broker over all APIs and tells Model what was answered. Model
// knows Kafka's rules and nothing of the broker's code. Observe asks a broker for all that a client
// can ask for. Run is one broker's life: operations, restarts, and the comparisons between them.
//
// The main type is Model. Its invariant: after every answered operation, Model.expect is what
// Observe returns, now and after a restart.
package restart
