//go:build linux

// Command availability injects faults into three-node clusters of Jocko and Apache Kafka, and prints the
// longest time that a partition could not be read or written.
//
//	go run ./availability
//	go run ./availability -only 'quorum' -brokers jocko
//
// Every broker is probed directly, so the gaps contain no client timeouts or metadata refreshes. A write
// is a record with acks=all and min.insync.replicas=2. A read fetches a record that was committed before
// the fault. It needs root, strace, mkfs.ext4 and fsfreeze, and Java and Maven for Kafka.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "availability:", err)
		os.Exit(1)
	}
}

func run() error {
	only := flag.String("only", "", "run the scenarios that match this regular expression")
	kinds := flag.String("brokers", "jocko,kafka", "which brokers to run")
	duration := flag.Duration("time", 30*time.Second, "how long each fault lasts")
	flag.Parse()
	selected, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for _, s := range scenarios {
		if !selected.MatchString(s.name) {
			continue
		}
		for kind := range strings.SplitSeq(*kinds, ",") {
			if err := measure(ctx, brokers.Kind(kind), s, *duration); err != nil {
				return fmt.Errorf("%s, %s: %w", s.name, kind, err)
			}
		}
	}
	return nil
}

// measure runs one scenario on a new cluster and prints a row for each topic.
func measure(ctx context.Context, kind brokers.Kind, s scenario, duration time.Duration) (err error) {
	c, err := startCluster(ctx, kind, s.ownDisks)
	defer func() { err = errors.Join(err, c.close()) }()
	if err != nil {
		return err
	}
	probes, err := c.startProbes(ctx, s.survivorOnly)
	if err != nil {
		return err
	}
	for _, p := range probes {
		p.reset()
	}
	during, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	if err := s.inject(during, c); err != nil {
		return err
	}
	<-during.Done()
	for _, topic := range []string{replicated, unreplicated} {
		if read := longestGap(probes, topic, false); read != "" {
			fmt.Printf("| %s | %s | %s | read %s | write %s |\n", s.name, topic, kind, read, longestGap(probes, topic, true))
		}
	}
	return ctx.Err()
}
