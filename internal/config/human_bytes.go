package config

import "fmt"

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
