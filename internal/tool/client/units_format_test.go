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
