package controller

import (
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// rateWindow is the age at which a sample becomes the baseline, so rates are averages over one to two windows.
	rateWindow = 10 * time.Second
	// minRateWindow and maxRateWindow bound the age of a usable baseline.
	minRateWindow = 500 * time.Millisecond
	maxRateWindow = 2 * diskCheckInterval
)

// appendSample holds how many bytes each replica of a broker had appended at some time.
type appendSample struct {
	at       time.Time
	appended map[protocol.TopicIDPartition]int64
}

// appendHistory holds the samples of one broker epoch. The counters restart with the process.
type appendHistory struct {
	epoch          int64
	baseline, next appendSample
}

// rateMeter derives the replicas' current append rates from successive reports. The average since a log's oldest record
// says little about the minutes for which a move runs.
type rateMeter map[metadata.BrokerID]appendHistory

// measure sets u.rates and returns the meter for the next measurement.
func (r rateMeter) measure(img *metadata.Image, u *diskUsage) rateMeter {
	next := make(rateMeter, len(u.brokers))
	u.rates = make(map[metadata.BrokerID]map[protocol.TopicIDPartition]float64)
	for id, report := range u.brokers {
		sample := newAppendSample(u.measured, report)
		h := r[id]
		switch age := sample.at.Sub(h.next.at); {
		case h.epoch != img.Broker(id).Epoch || age > maxRateWindow:
			h = appendHistory{epoch: img.Broker(id).Epoch, baseline: sample, next: sample}
		case age >= rateWindow:
			h.baseline = h.next
			h.next = sample
		}
		next[id] = h
		elapsed := sample.at.Sub(h.baseline.at)
		if elapsed < minRateWindow {
			continue
		}
		rates := make(map[protocol.TopicIDPartition]float64)
		for key, appended := range sample.appended {
			// The counter decreases if the log was replaced.
			if grown := appended - h.baseline.appended[key]; grown > 0 {
				rates[key] = float64(grown) / elapsed.Seconds()
			}
		}
		u.rates[id] = rates
	}
	return next
}

func newAppendSample(at time.Time, report *protocol.DescribeReplicaUsageResponse) appendSample {
	sample := appendSample{at, make(map[protocol.TopicIDPartition]int64, len(report.Replicas))}
	for _, r := range report.Replicas {
		sample.appended[protocol.TopicIDPartition{TopicID: r.TopicId, Partition: r.Partition}] = r.AppendedBytes
	}
	return sample
}

// lookupRate returns the bytes per second that a replica appends, and whether its broker has been measured.
func (u *diskUsage) lookupRate(t *metadata.Topic, p *metadata.Partition, id metadata.BrokerID) (rate float64, known bool) {
	rates, known := u.rates[id]
	return rates[protocol.TopicIDPartition{TopicID: t.ID, Partition: p.ID}], known
}
