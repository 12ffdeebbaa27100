package jockotest_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
)

// produceAndConsume sends one record through a new client.
func produceAndConsume(t *testing.T, topic string, opts ...kgo.Opt) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(append(opts, kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic(topic),
		kgo.ConsumeTopics(topic), kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(ctx, kgo.StringRecord("secret")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for ctx.Err() == nil {
		if records := client.PollFetches(ctx).Records(); len(records) > 0 && string(records[0].Value) == "secret" {
			return
		}
	}
	t.Fatal("the record was not consumed")
}

func TestTLS(t *testing.T) {
	b := jockotest.Start(t, jockotest.TLS())
	produceAndConsume(t, "before", kgo.SeedBrokers(b.Addr()), kgo.DialTLSConfig(b.TLSConfig()))
	b.Restart()
	produceAndConsume(t, "after", kgo.SeedBrokers(b.Addr()), kgo.DialTLSConfig(b.TLSConfig()))
}

func TestTLSWithUser(t *testing.T) {
	b := jockotest.Start(t, jockotest.TLS(), jockotest.User("alice", "secret"))
	opts := []kgo.Opt{kgo.SeedBrokers(b.Addr()), kgo.DialTLSConfig(b.TLSConfig())}
	produceAndConsume(t, "orders", append(opts, kgo.SASL(mechanisms("alice", "secret")[1]))...)
	if ping(t, b, opts...) == nil {
		t.Error("the TLS handshake alone authenticated a client")
	}
}

func TestMutualTLSCluster(t *testing.T) {
	c := jockotest.StartCluster(t, 3, jockotest.TLS(), jockotest.Config("ssl.client.auth", "required"))
	produceAndConsume(t, "orders", kgo.SeedBrokers(c.Addrs()...), kgo.DialTLSConfig(c.Brokers[2].MutualTLSConfig("alice")))
	anonymous, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()[0]), kgo.DialTLSConfig(c.TLSConfig()))
	if err != nil {
		t.Fatal(err)
	}
	defer anonymous.Close()
	if anonymous.Ping(t.Context()) == nil {
		t.Error("a client without a certificate was served")
	}
}
