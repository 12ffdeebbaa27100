package broker_test

import (
	"bytes"
	"context"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/jockotest"
)

// Completed changes are logged with the client that requested them. Rejected and validate-only requests are not.
func TestChangesAreLogged(t *testing.T) {
	log := new(changeLog)
	broker := jockotest.Start(t, jockotest.Logger(slog.New(slog.NewTextHandler(log, nil))))
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.ClientID("a-tool"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	for _, step := range []struct {
		name string
		do   func(context.Context) error
		want string
	}{
		{"create", func(ctx context.Context) error {
			_, err := adm.CreateTopics(ctx, 2, 1, nil, "a")
			return err
		}, `level=INFO msg="topic created" WHO topic=a id=ID partitions=2 replication_factor=1`},
		{"create again", func(ctx context.Context) error {
			_, err := adm.CreateTopics(ctx, 2, 1, nil, "a")
			return err
		}, ""},
		{"try to create", func(ctx context.Context) error {
			_, err := adm.ValidateCreateTopics(ctx, 2, 1, nil, "b")
			return err
		}, ""},
		{"grow", func(ctx context.Context) error {
			_, err := adm.CreatePartitions(ctx, 1, "a")
			return err
		}, `level=INFO msg="topic altered" WHO topic=a partitions=3`},
		{"alter", func(ctx context.Context) error {
			_, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{
				{Name: "retention.ms", Value: new("1000")},
				{Op: kadm.DeleteConfig, Name: "flush.ms"},
			}, "a")
			return err
		}, `level=INFO msg="configs altered" WHO topic=a ` +
			`changes="flush.ms deleted retention.ms=1000"`},
		{"invalid alter", func(ctx context.Context) error {
			_, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{
				{Name: "retention.ms", Value: new("x")},
			}, "a")
			return err
		}, ""},
		{"alter the broker", func(ctx context.Context) error {
			_, err := adm.AlterBrokerConfigsState(ctx, []kadm.AlterConfig{
				{Name: "log.cleaner.threads", Value: new("2")},
			}, 1)
			return err
		}, `level=INFO msg="configs altered" WHO broker=1 replaced_by="log.cleaner.threads=2"`},
		{"auto-create", requestMetadata(cl, "auto"), `level=INFO msg="topic created automatically" WHO topic=auto id=ID partitions=1`},
		{"auto-create again", requestMetadata(cl, "auto"), ""},
		{"delete", func(ctx context.Context) error {
			_, err := adm.DeleteTopics(ctx, "a")
			return err
		}, `level=INFO msg="topic deleted" WHO topic=a id=ID`},
		{"delete again", func(ctx context.Context) error {
			_, err := adm.DeleteTopics(ctx, "a")
			return err
		}, ""},
		{"unregister", func(ctx context.Context) error {
			req := kmsg.NewPtrUnregisterBrokerRequest()
			req.BrokerID = 1
			_, err := req.RequestWith(ctx, cl)
			return err
		}, `level=WARN msg="broker unregistered; it will lead no partitions until it restarts" ` +
			`WHO broker=1`},
	} {
		log.drain()
		if err := step.do(t.Context()); err != nil {
			t.Fatal(step.name, err)
		}
		if got := log.drain(); got != step.want {
			t.Errorf("%s: logged\n%s\nwant\n%s", step.name, got, step.want)
		}
	}
}

// requestMetadata requests a topic's metadata, which creates the topic.
func requestMetadata(cl *kgo.Client, topic string) func(context.Context) error {
	return func(ctx context.Context) error {
		req := kmsg.NewPtrMetadataRequest()
		req.AllowAutoTopicCreation = true
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
		_, err := req.RequestWith(ctx, cl)
		return err
	}
}

// changeLog captures the log lines that name a client, with their variable parts normalized.
type changeLog struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *changeLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

var (
	logTime   = regexp.MustCompile(`^time=\S+ `)
	logClient = regexp.MustCompile(`client=a-tool address=127\.0\.0\.1:\d+`)
	logID     = regexp.MustCompile(`id="?[\w-]{22}"?`)
)

func (l *changeLog) drain() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []string
	for line := range strings.Lines(l.b.String()) {
		if strings.Contains(line, "client=") {
			line = logTime.ReplaceAllString(strings.TrimSpace(line), "")
			out = append(out, logID.ReplaceAllString(logClient.ReplaceAllString(line, "WHO"), "id=ID"))
		}
	}
	l.b.Reset()
	return strings.Join(out, "\n")
}
