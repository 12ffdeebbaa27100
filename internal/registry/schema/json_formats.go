package schema

import (
	"encoding/hex"
	"net/mail"
	"net/netip"
	"net/url"
	"strings"
	"time"
)

// jsonFormats has the values of "format" that constrain a string. The others are annotations, as the drafts allow.
var jsonFormats = map[string]func(text string) bool{
	"date-time": isDateTime,
	"date":      func(text string) bool { return isDateTime(text + "T00:00:00Z") },
	"time":      func(text string) bool { return isDateTime("2000-01-01T" + text) },
	"email": func(text string) bool {
		address, err := mail.ParseAddress(text)
		return err == nil && address.Name == ""
	},
	"ipv4": func(text string) bool {
		address, err := netip.ParseAddr(text)
		return err == nil && address.Is4()
	},
	"ipv6": func(text string) bool {
		address, err := netip.ParseAddr(text)
		return err == nil && address.Is6() && address.Zone() == ""
	},
	"uri": func(text string) bool {
		address, err := url.Parse(text)
		return err == nil && address.IsAbs() && !strings.ContainsAny(text, " \"<>\\^`{|}")
	},
	"uuid": func(text string) bool {
		digits, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		return err == nil && len(digits) == 16 && len(text) == 36
	},
}

// isDateTime follows RFC 3339, which unlike time.Parse allows lower case and leap seconds.
func isDateTime(text string) bool {
	_, err := time.Parse(time.RFC3339, strings.Replace(strings.ToUpper(text), "9:60", "9:59", 1))
	return err == nil
}
