package timing

import "testing"

func TestParseISODuration(t *testing.T) {
	for text, want := range map[string]float64{
		"P2D": 172800, "PT1H30M": 5400, "p1dt1s": 86401, "PT0.5S": 0.5, "PT1,25S": 1.25, "PT3.S": 3, "+PT+1M": 60,
		"-PT1M": -60, "PT1H-30M": 1800, "PT-0.5S": -0.5, "-PT-1S": 1, "P1000000D": 864e8,
	} {
		if got, ok := ParseISODuration(text); !ok || got != want {
			t.Errorf("%s: got %v, %v; want %v", text, got, ok, want)
		}
	}
	for _, text := range []string{"", "P", "PT", "P1DT", "p1dt", "P1H", "PT1D", "P1W", "PT.5S", "PT1.5M", "PT1S1M", "PT0.1234567890S", " PT1S"} {
		if got, ok := ParseISODuration(text); ok {
			t.Errorf("%q was accepted as %v seconds", text, got)
		}
	}
}
