package config

// FollowsSource reports whether a mirrored topic takes a config from its source, so that it cannot be changed locally. The
// others have no effect, or describe the brokers and disks of one cluster.
func FollowsSource(name string) bool {
	k := Topics.Get(name)
	if k == nil || k.Status != Supported || k.JockoOnly || IsTierKey(name) {
		return false
	}
	return name != LeaderReplicationThrottledReplicas.Name && name != FollowerReplicationThrottledReplicas.Name &&
		name != MinInsyncReplicas.Name
}
