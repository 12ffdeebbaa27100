package config

import (
	"fmt"
	"math"
	"time"
)

// HumanBytes formats a byte count with a decimal (SI) unit: whole bytes below 1000, such as "999 B", and otherwise one
// decimal place, such as "1.5 GB". The largest unit is EB.
func HumanBytes[T int64 | float64](bytes T) string {
	const prefixes = " kMGTPE"
	n, unit := float64(bytes), 0
	for n >= 999.95 && unit < len(prefixes)-1 {
		n, unit = n/1000, unit+1
	}
	if unit == 0 {
		return fmt.Sprintf("%.0f B", n)
	}
	return fmt.Sprintf("%.1f %cB", n, prefixes[unit])
}

// HumanDuration formats d rounded to its largest suitable unit.
func HumanDuration(d time.Duration) string {
	for _, u := range []struct {
		size, from time.Duration
		name       string
	}{
		{365 * 24 * time.Hour, 2 * 365 * 24 * time.Hour, "years"},
		{24 * time.Hour, 48 * time.Hour, "days"},
		{time.Hour, 2 * time.Hour, "hours"},
		{time.Minute, 2 * time.Minute, "minutes"},
	} {
		if d >= u.from {
			return fmt.Sprintf("%d %s", int64(math.Round(float64(d)/float64(u.size))), u.name)
		}
	}
	if d.Round(time.Second) == time.Second {
		return "1 second"
	}
	return fmt.Sprintf("%d seconds", int64(math.Round(d.Seconds())))
}
