// Package deploy contains the deployment files and the tests that check them against the broker. It is a separate
// module because the tests depend on the Prometheus parser and query engine.
package deploy
