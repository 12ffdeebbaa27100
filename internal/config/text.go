package config

import (
	"math"
	"strconv"
	"strings"
)

// text returns value in the canonical form of Kafka's DescribeConfigs: "0.50" becomes "0.5", " TRUE " becomes
// "true", and lists lose the spaces around commas. An unparsable value is returned unchanged.
func (k *Key) text(value string) string {
	v, reason := k.Type.parse(value)
	if reason != "" {
		return value
	}
	switch v := v.(type) {
	case bool:
		return strconv.FormatBool(v)
	case int64:
		return strconv.FormatInt(v, 10)
	case float64:
		return doubleText(v)
	case []string:
		return strings.Join(v, ",")
	case string:
		return v
	}
	return value
}

// doubleText formats f like Java's Double.toString.
func doubleText(f float64) string {
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 0):
		return strings.TrimPrefix(strconv.FormatFloat(f, 'f', -1, 64)+"inity", "+")
	case size == 0 || size >= 1e-3 && size < 1e7:
		return withPoint(strconv.FormatFloat(f, 'f', -1, 64))
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
	n, _ := strconv.Atoi(exponent)
	return withPoint(digits) + "E" + strconv.Itoa(n)
}

func withPoint(digits string) string {
	if strings.Contains(digits, ".") {
		return digits
	}
	return digits + ".0"
}
