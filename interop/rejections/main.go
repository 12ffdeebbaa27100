// Command rejections shows how client libraries behave when a broker temporarily rejects their records, for each of
// several error codes. The decision records contain the table that it prints and the conclusions.
//
//	cd interop && go run ./rejections [-duration 20s] [-errors KAFKA_STORAGE_ERROR,...]
//
// Each client sends a record every 20 ms, with acks=all and otherwise default settings, through a proxy that rejects
// its Produce requests for a period.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

const (
	topic        = "numbers"
	sendInterval = 20 * time.Millisecond // between two records
	quietPeriod  = 2 * time.Second       // before and after the rejections
)

var (
	rejectDuration = flag.Duration("duration", 20*time.Second, "how long records are rejected")
	codes          = flag.String("errors", "KAFKA_STORAGE_ERROR,NOT_ENOUGH_REPLICAS,NOT_LEADER_FOR_PARTITION,"+
		"REQUEST_TIMED_OUT,THROTTLING_QUOTA_EXCEEDED,KAFKA_STORAGE_ERROR+1000,NOT_ENOUGH_REPLICAS+1000",
		"error codes to reject with; a +N suffix adds a throttle time of N ms")
)

func main() {
	flag.Parse()
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	if _, err := brokers.ServerJars.ClassPath(ctx); err != nil { // download the jars before timing starts
		return err
	}
	fmt.Println("| error | client | failed | requests/s | metadata requests/s | resumed after | producer IDs | in order |")
	fmt.Println("|---|---|---|---|---|---|---|---|")
	for _, name := range strings.Split(*codes, ",") {
		r, err := parse(name)
		if err != nil {
			return err
		}
		rows := make([]string, len(clients))
		var all sync.WaitGroup
		for i, c := range clients {
			all.Go(func() {
				row, err := observe(ctx, c, r)
				if err != nil {
					row = err.Error()
				}
				rows[i] = fmt.Sprintf("| %s | %s | %s |", name, c.name, row)
			})
		}
		all.Wait()
		fmt.Println(strings.Join(rows, "\n"))
	}
	return nil
}

// parse reads NAME or NAME+THROTTLE.
func parse(name string) (r rejection, err error) {
	name, throttle, _ := strings.Cut(name, "+")
	if throttle != "" {
		if _, err := fmt.Sscan(throttle, &r.throttleMs); err != nil {
			return r, err
		}
	}
	for code := range int16(200) {
		if e := kerr.TypedErrorForCode(code); e != nil && e.Message == name {
			r.code = code
			return r, nil
		}
	}
	return r, fmt.Errorf("unknown error name %q", name)
}

// observe runs one client against the rejecting proxy and returns its table row.
func observe(ctx context.Context, c client, r rejection) (string, error) {
	dir, err := os.MkdirTemp("", "jocko-rejections-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	p, err := listen(r, *rejectDuration)
	if err != nil {
		return "", err
	}
	defer p.Close()
	b, err := brokers.Start(ctx, brokers.Jocko, brokers.Options{
		Dir: dir, Config: map[string]string{"advertised.listeners": "PLAINTEXT://" + p.Addr().String()},
	})
	if err != nil {
		return "", err
	}
	defer b.Kill()
	go p.serve(b.Addr)
	if err := wire.CreateTopic(ctx, b.Addr, topic, 1, nil); err != nil {
		return "", err
	}
	n := int((2*quietPeriod + *rejectDuration) / sendInterval)
	failed, firstErr, err := c.send(p.Addr().String(), n)
	if err != nil {
		return "", err
	}
	ordered, err := checkOrder(ctx, p.Addr().String(), n-failed)
	if err != nil {
		return "", err
	}
	if firstErr != "" {
		firstErr = " (" + firstErr + ")"
	}
	s := p.stats()
	return fmt.Sprintf("%d of %d%s | %.1f | %.1f | %.1f s | %d | %s", failed, n, firstErr,
		float64(s.rejected)/rejectDuration.Seconds(), float64(s.metadata)/rejectDuration.Seconds(), s.resumedAfter.Seconds(), s.producers, ordered), nil
}

// checkOrder reads at least n records and reports on missing, reordered and duplicate ones.
func checkOrder(ctx context.Context, addr string, n int) (string, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic))
	if err != nil {
		return "", err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	last, reordered, duplicated, seen := -1, 0, 0, make(map[int]bool)
	for len(seen) < n {
		f := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Sprintf("%d of %d delivered records are missing", n-len(seen), n), nil
		}
		f.EachRecord(func(r *kgo.Record) {
			var number int
			_, _ = fmt.Sscan(string(r.Value), &number)
			switch {
			case seen[number]:
				duplicated++
			case number < last:
				reordered++
			}
			last, seen[number] = max(last, number), true
		})
	}
	if reordered+duplicated == 0 {
		return "yes", nil
	}
	return fmt.Sprintf("**no**: %d reordered, %d duplicated", reordered, duplicated), nil
}
