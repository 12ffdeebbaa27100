package retention

import "time"

// WriteRate estimates a log's write rate in bytes per second from its size and the age of its oldest record. It averages
// over at least a minute.
func WriteRate(bytes int64, age time.Duration) float64 {
	return float64(bytes) / max(age, time.Minute).Seconds()
}
