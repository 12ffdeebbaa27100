package main

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/config/kafkaenv"
)

// check prints what run would report at the start, and fails with the error of that start. It changes no file and opens no port.
func (s *serverRun) check(ctx context.Context, loaded kafkaenv.Result) error {
	env, err := s.prepare(loaded)
	if err != nil {
		return err
	}
	n, err := s.newNode(env)
	if err != nil {
		return err
	}
	defer s.console.Close()
	r, err := n.CheckStart(ctx)
	if err != nil {
		return err
	}
	if len(r.Offline) == len(r.Dirs) {
		return fmt.Errorf("no data directory is readable: %s", absolutePaths(r.Dirs))
	}
	warnings := s.warnOfExposure(r)
	_, err = fmt.Fprintf(s.out, "Jocko %s accepts this configuration.\n%s%s", buildVersion().Version, describeServices(r, partitionCount(r.Partitions)), warnings)
	return err
}
