package main

import (
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/config"
)

func TestForceOnInternalTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 3, config.Map{"offsets.topic.num.partitions": "2"})
		defer s.Close()
		s.expect("topic create orders", exitOK)
		s.expect("group reset-offsets billing --topic orders --to-earliest --execute", exitOK)
		s.expect("topic alter __consumer_offsets --partitions 3 --force --yes", exitError, "cannot get more partitions")
		s.expect("config set topic __consumer_offsets cleanup.policy=delete --force --yes", exitError, "needs cleanup.policy=compact")
		s.expect("config set topic __consumer_offsets max.message.bytes=20MB --force", exitOK)
		s.expect("topic delete orders __consumer_offsets --force", exitOK)
		s.expect("topic describe __consumer_offsets", exitError)
		s.expect("topic delete __consumer_offsets --force --if-exists", exitOK)
	})
}
