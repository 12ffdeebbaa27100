package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// warmUp records the warm-up runs of one workload.
type warmUp struct {
	Workload  string
	Seconds   float64
	Converged bool
	Value     string    // name of the value that must converge
	Runs      []float64 // that value in each run
}

// warmUp warms new brokers up, and then repeats the workload until its runs agree. A new cluster always starts with
// replicatedProduce, so that a workload gets the same JVM whether it runs alone or after others.
//
// The JVM reaches several plateaus before its full speed, so agreement counts only after a minimum time.
func (r *runner) warmUp(ctx context.Context) error {
	warm := r.h.opt.warm
	if warm <= 0 {
		return nil
	}
	first, further, extension := warm, warm/12, warm/4
	if len(r.brokers) == 1 {
		first /= 3
	}
	if r.kind == brokers.Jocko {
		first, further, extension = first/10, 0, extension/2
	}
	if len(r.warmUps) == 0 {
		w := r.w
		if len(r.brokers) > 1 {
			w = replicatedProduce
		}
		if err := r.repeatWorkload(ctx, w, first, first+extension); err != nil || w == r.w {
			return err
		}
	}
	if r.w.noWarmUp {
		return nil
	}
	return r.repeatWorkload(ctx, r.w, further, further+extension)
}

func (r *runner) repeatWorkload(ctx context.Context, w *workload, minimum, maximum time.Duration) error {
	name := w.goals[0].value
	u, err := repeatUntilConverged(minimum, maximum, func() (float64, error) {
		v, err := r.measure(ctx, w, true)
		return v[name], err
	})
	if err != nil {
		return fmt.Errorf("warm up: %w", err)
	}
	u.Workload, u.Value = w.name, name
	r.warmUps = append(r.warmUps, u)
	fmt.Printf("   warmed %s with %s for %.0f s, converged: %t, %s: %.4g\n",
		r.variant, w.name, u.Seconds, u.Converged, name, u.Runs)
	return nil
}

// repeatUntilConverged calls run until the last three results agree within 10 %, for at least minimum. It starts no
// run after maximum.
func repeatUntilConverged(minimum, maximum time.Duration, run func() (float64, error)) (warmUp, error) {
	var u warmUp
	for began := time.Now(); ; {
		x, err := run()
		if err != nil {
			return u, err
		}
		elapsed := time.Since(began)
		u.Runs, u.Seconds = append(u.Runs, x), elapsed.Seconds()
		last := u.Runs[max(0, len(u.Runs)-3):]
		u.Converged = elapsed >= minimum && len(last) == 3 && slices.Max(last) <= 1.1*slices.Min(last)
		if u.Converged || elapsed >= maximum {
			return u, nil
		}
	}
}

// describeWarmUp returns the total warm-up time of a comparison's Kafka brokers, and names the variants whose warm-up
// for this workload did not converge.
func (res *result) describeWarmUp(c comparison) string {
	text, seconds := "None", 0.0
	for _, u := range res.WarmUps[c.kafka] {
		seconds += u.Seconds
		text = fmt.Sprintf("%.0f s", seconds)
	}
	for _, variant := range []string{c.kafka, c.jocko} {
		all := res.WarmUps[variant]
		if n := len(all); n > 0 && all[n-1].Workload == res.Workload && !all[n-1].Converged {
			text += ", **" + brokerVariants[variant].title + " not converged**"
		}
	}
	return text
}
