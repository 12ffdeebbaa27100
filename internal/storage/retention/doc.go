// Package retention plans early deletion: removing records before retention.ms or retention.bytes would. It performs
// no I/O. [Decide] turns a [State] into a [Plan], which package diskmonitor applies and package forecast uses for
// its projections.
//
// A plan deletes segments for three reasons:
//
//	share     a topic exceeds retention.percent or retention.topic.bytes on this broker
//	pressure  new records have pushed the logs on a disk above their limit ([Disk.LogLimit]), and the operator has
//	          enabled early deletion
//	eviction  either applies to a tiered topic, or its disk is filling up ([Disk.EvictionLimit]); no record is lost
//
// It also throttles producers and pauses replicas that do not fit. Kafka's own retention is applied by
// commitlog.Log.EnforceRetention.
package retention
