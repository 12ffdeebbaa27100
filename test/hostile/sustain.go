package hostile

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

// Totals describes a sustained attack.
type Totals struct {
	Attacks int   // that were started
	Bytes   int64 // of their requests, which the broker need not have read
	// Unreachable counts the attacks that could not connect, because the broker was down or rejected the user.
	Unreachable int
}

// Sustain runs the attacks on the APIs one after the other until ctx ends, repeating them if necessary. Their order is
// shuffled, so that a short run has all kinds, but is the same in every run. Each attack lasts at most limit, and a Flood
// exactly that long. entries is as for Attacks. A dial that is in progress delays the return.
func (t *Target) Sustain(ctx context.Context, apis []API, entries int, limit time.Duration) Totals {
	var attacks []Attack
	for _, api := range apis {
		attacks = append(attacks, t.Attacks(api, entries)...)
	}
	attacks = slices.DeleteFunc(attacks, Attack.AddsTrustedState)
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(attacks), func(i, j int) { attacks[i], attacks[j] = attacks[j], attacks[i] })
	var totals Totals
	for i := 0; len(attacks) > 0 && ctx.Err() == nil; i++ {
		t.runFor(ctx, attacks[i%len(attacks)], limit, &totals)
	}
	return totals
}

func (t *Target) runFor(ctx context.Context, a Attack, limit time.Duration, totals *Totals) {
	session, err := t.Open(a)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err != nil {
		totals.Unreachable++
		<-ctx.Done()
		return
	}
	defer session.Close()
	totals.Attacks++
	totals.Bytes += int64(session.Bytes)
	defer context.AfterFunc(ctx, session.Close)()
	_ = session.Run() // a missing response is for the bystanders to judge
	if a.Kind == Flood {
		<-ctx.Done()
	}
}
