package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

// transformerVariable is the environment variable that holds a client process's TransformerConfig as JSON.
const transformerVariable = "JOCKO_SIM_TRANSFORM"

// TransformerConfig configures a client process. The process consumes transfers in a group and writes each poll's
// entries, receipt and offsets in one transaction, until its standard input closes or it fails.
type TransformerConfig struct {
	Addr            string // its proxy, or comma-separated broker addresses
	Group           string
	TransactionalID string
	Topics          BankTopics
	Run             int32
	Old             bool // transactions version 1: an older client
	Consumer        bool // the consumer group protocol, not the classic one
	Timeout         time.Duration
	Session         time.Duration
	Poll            int // maximum records per transaction
}

// BankTopics names the topics of one campaign.
type BankTopics struct {
	Input, Receipts string
	Entries         [Sides]string
	Partitions      int // of each topic of entries
}

func (o TransformerConfig) options() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(o.Addr, ",")...),
		kgo.ConsumerGroup(o.Group), kgo.ConsumeTopics(o.Topics.Input),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200 * time.Millisecond),
		kgo.TransactionalID(o.TransactionalID), kgo.TransactionTimeout(o.Timeout),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.SessionTimeout(o.Session), kgo.RebalanceTimeout(2 * o.Session),
		kgo.HeartbeatInterval(o.Session / 10),
		kgo.RetryBackoffFn(func(n int) time.Duration {
			return time.Duration(min(n, 10)*20) * time.Millisecond
		}),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.ClientID(o.TransactionalID),
		kgo.UnknownTopicRetries(-1),
	}
	if !strings.Contains(o.Addr, ",") {
		opts = append(opts, dialOnly(o.Addr))
	}
	if o.Consumer {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	if o.Old {
		opts = append(opts, kgo.MaxVersions(kversion.V3_6_0()))
	}
	return opts
}

// dialOnly sends every connection to addr, ignoring the advertised listeners.
func dialOnly(addr string) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, network, addr)
	})
}

// transformAsChild is main of a client process.
func transformAsChild() int {
	var o TransformerConfig
	if err := json.Unmarshal([]byte(os.Getenv(transformerVariable)), &o); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	if err := (&transformer{config: o, rnd: rand.New(rand.NewPCG(uint64(o.Run), 7))}).work(
		ctx); err != nil {
		fmt.Println("failed", err)
		return 1
	}
	return 0
}

type transformer struct {
	config  TransformerConfig
	rnd     *rand.Rand
	session *kgo.GroupTransactSession
	number  int32 // of the transaction
}

func (c *transformer) work(ctx context.Context) error {
	s, err := kgo.NewGroupTransactSession(c.config.options()...)
	if err != nil {
		return err
	}
	defer s.Close()
	c.session = s
	for {
		fetches := s.PollRecords(ctx, c.config.Poll)
		if ctx.Err() != nil {
			return nil
		}
		if fetches.NumRecords() == 0 {
			continue // errors are retried by the client
		}
		if err := c.transaction(fetches); err != nil {
			return err
		}
	}
}

// transaction processes one poll in a transaction and prints the outcome to standard output.
func (c *transformer) transaction(fetches kgo.Fetches) error {
	if err := c.session.Begin(); err != nil {
		return err
	}
	t := NewTxnID(c.config.Run, c.number)
	c.number++
	err := c.write(fetches, t)
	if err != nil && !errors.Is(err, errNotWritten) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	committed, endErr := c.session.End(ctx, kgo.TransactionEndTry(err == nil && c.rnd.IntN(25) > 0))
	switch {
	case endErr != nil:
		return fmt.Errorf("transaction %v: %w", t, endErr)
	case committed:
		fmt.Println("committed", int64(t))
	default:
		fmt.Println("aborted", int64(t))
	}
	return nil
}

// errNotWritten means that producing a record failed, so the transaction is aborted.
var errNotWritten = errors.New("not written")

func (c *transformer) write(fetches kgo.Fetches, t TxnID) error {
	to := c.config.Topics
	r := Receipt{Txn: t, Counts: make([]int32, Sides*to.Partitions)}
	var failed atomic.Bool
	ctx := context.Background()
	promise := func(_ *kgo.Record, err error) {
		if err != nil {
			failed.Store(true)
		}
	}
	for it := fetches.RecordIter(); !it.Done(); {
		tr, err := readTransfer(it.Next().Value)
		if err != nil {
			return err
		}
		for side, e := range []Entry{tr.Debit(t), tr.Credit(t)} {
			p := int(e.Account) % to.Partitions
			r.Counts[side*to.Partitions+p]++
			c.session.Produce(ctx, &kgo.Record{
				Topic: to.Entries[side], Partition: int32(p),
				Value: e.value(),
			}, promise)
		}
	}
	c.session.Produce(ctx, &kgo.Record{Topic: to.Receipts, Value: r.value()}, promise)
	if err := c.session.Client().Flush(ctx); err != nil {
		return err
	}
	if failed.Load() {
		return errNotWritten
	}
	return nil
}
