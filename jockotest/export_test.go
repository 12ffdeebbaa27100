package jockotest

import "time"

// DelayIncoming sets the latency from the other brokers of the cluster to b.
func (b *Broker) DelayIncoming(d time.Duration) {
	for _, other := range b.cluster.Brokers {
		if other != b {
			b.host.network.links.Delay(other.host.address, b.host.address, d)
		}
	}
}
