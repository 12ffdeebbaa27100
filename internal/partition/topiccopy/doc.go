// Package topiccopy has what a mirror and a restore share. Both fill a local topic with the batches of another topic, at their original
// offsets.
//
//   - MeasureSpace returns how much the brokers can accept.
//   - InheritedConfigs names the configs that a copy takes over from its source.
//   - MapProducerID keeps the source's producers apart from the local ones.
//   - SendOffsets stores the source's group offsets in the local coordinators, which RegisterOffsets connects.
//
// Invariant: the result of MapProducerID is stored in the logs, so it never changes.
package topiccopy
