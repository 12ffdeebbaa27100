// Package testing has no code. The packages below it support tests, and jocko server enables none of them.
//
//   - localcluster, virtualnet, fault and presence run the clusters of users' tests, for jockotest and jocko dev.
//   - script and coordtest help Jocko's own tests, and lint checks the source tree. The binary does not contain them.
//
// The harnesses that test whole clusters are in the top-level directory test.
package testing
