package main

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func TestParseSeekTarget(t *testing.T) {
	now := time.UnixMilli(1767366245000)
	for s, want := range map[string]client.ResetTarget{
		"start":                {Kind: client.ResetToEarliest},
		"end":                  {Kind: client.ResetToLatest},
		"1767366245":           {Kind: client.ResetToTime, N: 1767366245000},
		"1767366245123":        {Kind: client.ResetToTime, N: 1767366245123},
		"1767366245123456789":  {Kind: client.ResetToTime, N: 1767366245123},
		"2026-01-02T15:04:05Z": {Kind: client.ResetToTime, N: 1767366245000},
		"5s":                   {Kind: client.ResetToTime, N: 1767366240000},
	} {
		if got, err := parseSeekTarget(s, now); got != want || err != nil {
			t.Errorf("%s: got %+v, %v; want %+v", s, got, err, want)
		}
	}
	for _, s := range []string{"", "0", "42", "-1", "17673662451", "yesterday"} {
		if got, err := parseSeekTarget(s, now); err == nil {
			t.Errorf("%q: got %+v; want an error", s, got)
		}
	}
}
