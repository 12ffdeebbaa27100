package client

import "testing"

func TestFormatConfigValue(t *testing.T) {
	for _, test := range []struct{ key, value, want string }{
		{"retention.ms", "604800000", "7 days"},
		{"retention.ms", "5400000", "90 minutes"},
		{"retention.ms", "604800001", "about 7 days"},
		{"retention.ms", "-1", "no limit"},
		{"log.retention.hours", "24", "1 day"},
		{"flush.ms", "9223372036854775807", "no limit"},
		{"flush.ms", "1500", "1500 milliseconds"},
		{"segment.bytes", "1073741824", "1 GiB"},
		{"segment.bytes", "20000000", "20 MB"},
		{"max.message.bytes", "1048588", "about 1.0 MB"},
		{"reassignment.throttled.rate", "100000000", "100 MB/s"},
		{"socket.send.buffer.bytes", "-1", ""}, // the operating system's default
		{"local.retention.ms", "-2", ""},
		{"flush.messages", "9223372036854775807", ""},
		{"retention.ms", "", ""},
	} {
		if got := FormatConfigValue(test.key, test.value); got != test.want {
			t.Errorf("%s=%s: got %q, want %q", test.key, test.value, got, test.want)
		}
	}
}

func TestDisplayedValuesAreValidInput(t *testing.T) {
	for key, values := range map[string][]string{
		"retention.ms":    {"-1", "1", "1500", "1000", "120000", "3600000", "172800000"},
		"retention.bytes": {"-1", "512", "1000000", "1073741824"},
		"flush.ms":        {"9223372036854775807"},
	} {
		for _, value := range values {
			displayed := FormatConfigValue(key, value)
			if got, err := ParseSettings([]string{key + "=" + displayed}); err != nil || got[key] != value {
				t.Errorf("%s=%s: got %q, %v; want %s", key, displayed, got[key], err, value)
			}
		}
	}
	for _, test := range [][3]string{
		{"flush.messages", "1,000", "1000"},
		{"retention.ms", "86,400,000", "86400000"},
		{"retention.ms", "1,5", "1,5"},
		{"plugin.broker.ids", "1,100", "1,100"},
	} {
		if got, err := convertUnit(test[0], test[1]); err != nil || got != test[2] {
			t.Errorf("%s=%s: got %q, %v; want %s", test[0], test[1], got, err, test[2])
		}
	}
}
