package client_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// afterLogDirs calls a function when a response to DescribeLogDirs has arrived, which is in the middle of a survey.
type afterLogDirs func()

func (f afterLogDirs) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == int16(kmsg.DescribeLogDirs) {
		f()
	}
}

func TestSurveyOutlastsADeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t)
		b.CreateTopic("kept", 1)
		b.CreateTopic("deleted", 1)
		open := func(opts ...kgo.Opt) client.Client {
			adm, err := client.Open(t.Context(), client.Options{Seeds: []string{b.Addr()}, Timeout: time.Minute, Name: "jocko-test", Version: "1"},
				append(opts, kgo.Dialer(b.Dial))...)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(adm.Close)
			return adm
		}
		other := open()
		deleteTopic := sync.OnceFunc(func() {
			if _, err := other.DeleteTopic(t.Context(), "deleted"); err != nil {
				t.Error(err)
			}
		})
		model, err := client.Survey(t.Context(), open(kgo.WithHooks(afterLogDirs(deleteTopic))))
		if err != nil || len(model.Topics) != 1 {
			t.Fatalf("got %+v, %v", model, err)
		}
	})
}

// configBytes is a hook that sums up the bytes of DescribeConfigs responses.
type configBytes struct{ atomic.Int64 }

func (b *configBytes) OnBrokerRead(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if key == int16(kmsg.DescribeConfigs) {
		b.Add(int64(bytes))
	}
}

func TestSurveyReadsInheritedConfigsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.Config("log.retention.hours", "5"))
		b.CreateTopic("own", 1, jockotest.TopicConfig("retention.ms", "3600000"))
		read := new(configBytes)
		adm, err := client.Open(t.Context(), client.Options{Seeds: []string{b.Addr()}, Timeout: time.Minute, Name: "jocko-test", Version: "1"},
			kgo.Dialer(b.Dial), kgo.WithHooks(read))
		if err != nil {
			t.Fatal(err)
		}
		defer adm.Close()
		_, err = client.Survey(t.Context(), adm)
		withoutTopic := read.Swap(0)
		b.CreateTopic("inherits", 1)
		model, err2 := client.Survey(t.Context(), adm)
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		if own, inherited := model.Topics[model.Find("own")].Age, model.Topics[model.Find("inherits")].Age; own != time.Hour || inherited != 5*time.Hour {
			t.Errorf("the topics keep their records for %v and %v", own, inherited)
		}
		if more := read.Load() - withoutTopic; more > 50 {
			t.Errorf("a topic without configs added %d bytes", more)
		}
	})
}
