package main

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/test/tier"
)

func TestUnescape(t *testing.T) {
	for in, want := range map[string]string{
		``: "", `a`: "a", `\n`: "\n", `a\tb\r\n`: "a\tb\r\n", `\0`: "\x00", `\x00\xFf`: "\x00\xff",
		`\\n`: `\n`, `é\e`: "é\x1b",
	} {
		if got, err := records.Unescape(in); got != want || err != nil {
			t.Errorf("unescape(%q) = %q, %v; want %q", in, got, err, want)
		}
	}
	for _, in := range []string{`\`, `a\`, `\q`, `\x`, `\x1`, `\xgg`} {
		if got, err := records.Unescape(in); err == nil {
			t.Errorf("unescape(%q) = %q; want an error", in, got)
		}
	}
}

// TestParseTime checks every accepted time format.
func TestParseTime(t *testing.T) {
	now := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	local := time.Local
	time.Local = time.FixedZone("elsewhere", 5*60*60)
	t.Cleanup(func() { time.Local = local })
	second := time.Date(2026, 1, 2, 15, 4, 5, 0, time.UTC)
	for in, want := range map[string]int64{
		"0": 0, "1795000000123": 1795000000123, "@1795000000123": 1795000000123,
		"1795000000": 1795000000000, "@1795000000.1239": 1795000000123, "1795000000123456": 1795000000123,
		"@1795000000123456789": 1795000000123, "2026-01-02 15:04": second.UnixMilli() - 5000,
		"now": now.UnixMilli(), "@now": now.UnixMilli(),
		"earliest": -2, "beginning": -2, "start": -2, "latest": -1, "end": -1,
		"90m":                          now.Add(-90 * time.Minute).UnixMilli(),
		"@1s":                          now.Add(-time.Second).UnixMilli(),
		"-24h":                         now.Add(-24 * time.Hour).UnixMilli(),
		"7d":                           now.Add(-7 * 24 * time.Hour).UnixMilli(),
		"-1d12h":                       now.Add(-36 * time.Hour).UnixMilli(),
		"PT1H30M":                      now.Add(-90 * time.Minute).UnixMilli(),
		"-P2D":                         now.Add(-48 * time.Hour).UnixMilli(),
		"2026-01-02T15:04:05Z":         second.UnixMilli(),
		"2026-01-02T15:04:05.5Z":       second.UnixMilli() + 500,
		"2026-01-02T15:04:05+02:00":    second.UnixMilli() - 2*3600_000,
		"2026-01-02T15:04:05.678-0230": second.UnixMilli() + 678 + 150*60_000,
		"2026-01-02T15:04:05.678+02":   second.UnixMilli() + 678 - 2*3600_000,
		"2026-01-02T15:04:05":          second.UnixMilli(),
		"2026-01-02 15:04:05.001":      second.UnixMilli() + 1,
		"2026-01-02T15:04":             second.UnixMilli() - 5000,
		"2026-01-02":                   time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC).UnixMilli(),
		"@2026-01-02":                  time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC).UnixMilli(),
	} {
		if got, err := parseTime(in, now); got != want || err != nil {
			t.Errorf("parseTime(%q) = %d, %v; want %d", in, got, err, want)
		}
	}
	for _, in := range []string{
		"", "@", "-5", "-", "soon", "2026-13-02", "1.5", "--1h", "1h-1m", "d", "1M", "PT", "99999d",
		"99999999999999999999", "3600", "@5", "20260102", "202601021504", "20260102150405", "17950000001", "0001795000000",
		"1969-12-31T23:59:59.999", "0226-01-02",
	} {
		got, err := parseTime(in, now)
		if err == nil || !strings.Contains(err.Error(), "jocko help times") {
			t.Errorf("parseTime(%q) = %d, %v; want an error", in, got, err)
		}
	}
}

// TestTimesHelp checks that every example in the help text parses.
func TestTimesHelp(t *testing.T) {
	examples := 0
	for line := range strings.Lines(timesHelp) {
		left, _, _ := strings.Cut(strings.TrimPrefix(line, "  "), "   ")
		if !strings.HasPrefix(line, "  ") || left == "" {
			continue
		}
		for word := range strings.SplitSeq(left, ",") {
			examples++
			if _, err := parseTime(strings.TrimSpace(word), time.Now()); err != nil {
				t.Error(err)
			}
		}
	}
	if examples != 11 {
		t.Errorf("got %d examples on the page, want 11", examples)
	}
}

func TestParseDuration(t *testing.T) {
	for in, want := range map[string]time.Duration{
		"PT1H30M": 90 * time.Minute, "P2D": 48 * time.Hour, "P1DT1S": 24*time.Hour + time.Second,
		"PT1.5S": 1500 * time.Millisecond, "pt5m": 5 * time.Minute, "-PT5M": -5 * time.Minute,
		"PT-5M": -5 * time.Minute, "PT0S": 0, "90m": 90 * time.Minute, "-90m": -90 * time.Minute,
		"7d": 7 * 24 * time.Hour, "1d1h": 25 * time.Hour,
	} {
		if got, err := parseDuration(in); got != want || err != nil {
			t.Errorf("parseDuration(%q) = %v, %v; want %v", in, got, err, want)
		}
	}
	for _, in := range []string{
		"", "P", "PT", "P1DT", "P1M", "1H", "PT1H1D", "soon", "P99999999D", "now", "5",
	} {
		if got, err := parseDuration(in); err == nil {
			t.Errorf("parseDuration(%q) = %v; want an error", in, got)
		}
	}
}

func TestParseStart(t *testing.T) {
	now := time.UnixMilli(1_000_000_000)
	for in, want := range map[string]records.Start{
		"beginning": {At: client.AtEarliest}, "earliest": {At: client.AtEarliest},
		"end":    {At: client.AtLatest},
		"latest": {At: client.AtLatest}, "0": {Absolute: true}, "42": {At: 42, Absolute: true},
		"-10": {At: client.AtLatest, Back: 10}, "@1795000000": {At: 1795000000000}, "@1s": {At: 999_999_000},
		"1s": {At: 999_999_000}, "-1s": {At: 999_999_000}, "now": {At: 1_000_000_000},
		"1970-01-02": {At: 86_400_000},
	} {
		if got, err := parseStart(in, now); got != want || err != nil {
			t.Errorf("parseStart(%q) = %+v, %v; want %+v", in, got, err, want)
		}
	}
	for _, in := range []string{"", "x", "1.5", "@", "@soon", "@5", "--1"} {
		if got, err := parseStart(in, now); err == nil {
			t.Errorf("parseStart(%q) = %+v; want an error", in, got)
		}
	}
}

func TestParseAssignment(t *testing.T) {
	got, err := parseAssignment("1,2:2, 3")
	if err != nil || len(got) != 2 || got[1].Partition != 1 || got[1].Replicas[0] != 2 ||
		got[1].Replicas[1] != 3 {
		t.Errorf("got %v, %v", got, err)
	}
	for _, in := range []string{":", "1:", "a", "-1", "1,,2"} {
		if got, err := parseAssignment(in); err == nil {
			t.Errorf("parseAssignment(%q) = %v; want an error", in, got)
		}
	}
}

func TestWriteTable(t *testing.T) {
	var b strings.Builder
	if err := writeTable(&b, []string{"A", "LONG"}, [][]string{
		{"value", "1"},
		{"v", oneLine("a\nb")},
	}); err != nil {
		t.Fatal(err)
	}
	if want := "A      LONG\nvalue  1\nv      \"a\\nb\"\n"; b.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", b.String(), want)
	}
}

// TestHostileNames checks that a name that a client has chosen reaches neither the terminal nor the shell as code.
func TestHostileNames(t *testing.T) {
	for _, name := range []string{"x\t$(exit 7)", "a\x1b[2J\a\nfake", "it's \\ \n'; exit 7; '", "\u202e`exit 7`", "\xff$HOME"} {
		var out strings.Builder
		failure{Message: name}.print(newTextWriter(&out), false)
		err := errors.Join(writeTable(&out, []string{"GROUP"}, [][]string{{name}}), printGroupNames(&out, []client.GroupSummary{{Group: name}}))
		if err != nil || strings.ContainsAny(out.String(), "\x1b\a") {
			t.Errorf("printed %q (%v)", out.String(), err)
		}
		quoted := client.ShellQuote(name)
		if _, err := exec.LookPath("bash"); err != nil {
			tier.Missing(t, "bash is not installed")
		}
		got, err := exec.Command("bash", "-c", "printf %s "+quoted).Output()
		if err != nil || string(got) != name || !client.IsPrintable(quoted) {
			t.Errorf("the shell read %s as %q (%v)", quoted, got, err)
		}
	}
}

func TestCanonicalNames(t *testing.T) {
	if got, err := canonicalNames([]string{"stable", " EMPTY"}, groupStates); err != nil ||
		strings.Join(got, " ") != "Stable Empty" {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := canonicalNames([]string{"stabel"}, groupStates); err == nil {
		t.Errorf("got %v", got)
	}
}
