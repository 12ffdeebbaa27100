package client_test

import (
	"sync"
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
