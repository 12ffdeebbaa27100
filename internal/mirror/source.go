package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/security/renewal"
)

const (
	dialTimeout = 4 * time.Second
	// retryTimeout lets a request outlast kgo's ten seconds of waiting for one broker that hangs.
	retryTimeout = 12 * time.Second
	// maxResponseBytes allows any batch that a source is likely to have accepted.
	maxResponseBytes = 256 << 20
)

// A source is a node's connection to the cluster that a mirror copies. It is safe for concurrent use.
type source struct {
	dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	logins  *clientconfig.Logins // shared by the node's mirrors
	logger  *slog.Logger
	failure atomic.Pointer[sourceFailure] // of the last describe, or nil
	// renewalFailure is why the login could not be renewed, while its credential is still valid. It is nil otherwise.
	renewalFailure atomic.Pointer[renewal.Error]

	mu      sync.Mutex
	current *sourceClient // the last that has reached the source, or nil
	// candidate has newer settings, or is nil. It must reach the source before it replaces current, so that a half-written
	// file interrupts no fetch.
	candidate *sourceClient
	isClosed  bool
}

// A sourceClient is a client with the settings that it was made from. Its methods accept nil.
type sourceClient struct {
	wire       *kgo.Client
	path       string
	properties config.Map
	addrs      []string
	seeds      atomic.Pointer[[]string] // the addresses that wire has instead of addrs
	hasSeeds   atomic.Bool              // addrs have been resolved, and no request has failed since
}

func (c *sourceClient) hasSettings(path string, properties config.Map, addrs []string) bool {
	return c != nil && path == c.path && maps.Equal(properties, c.properties) && slices.Equal(addrs, c.addrs)
}

func (c *sourceClient) close() {
	if c != nil {
		c.wire.Close()
	}
}

// resolveSeeds applies client.dns.lookup. It does so again after a failure, because an alias may have moved to other hosts.
func (c *sourceClient) resolveSeeds(ctx context.Context) error {
	if c.hasSeeds.Load() {
		return nil
	}
	seeds, err := clientconfig.ResolveBootstrap(ctx, c.properties, c.addrs)
	if err != nil {
		return err
	}
	if previous := c.seeds.Swap(&seeds); !slices.Equal(seeds, *previous) {
		err = c.wire.UpdateSeedBrokers(seeds...)
	}
	c.hasSeeds.Store(err == nil)
	return err
}

type sourceFailure struct {
	reason string
	since  time.Time
}

// A sourceView is the source's metadata at one time, with the client that requested it.
type sourceView struct {
	client    *kgo.Client
	clusterID string
	brokers   []kmsg.MetadataResponseBroker
	// fetchesByID is set from Kafka 3.1 on, which added topic IDs to Fetch together with Metadata v12 (KIP-516).
	fetchesByID bool
	topics      map[string]*kmsg.MetadataResponseTopic // partitions are in order
}

// connect returns a client for the mirror's settings and the current contents of its properties file.
func (s *source) connect(r *protocol.MirrorRecord) (*sourceClient, error) {
	properties, addrs, err := clientconfig.ReadSourceProperties(r.ConfigFile, r.Bootstrap)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed {
		return nil, kgo.ErrClientClosed
	}
	if s.candidate.hasSettings(r.ConfigFile, properties, addrs) {
		return s.candidate, nil
	}
	s.candidate.close()
	s.candidate = nil
	if s.current.hasSettings(r.ConfigFile, properties, addrs) {
		return s.current, nil
	}
	s.candidate, err = s.newClient(r, properties, addrs)
	return s.candidate, err
}

// accept records that a client has reached the source.
func (s *source) accept(c *sourceClient) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c == s.candidate {
		s.current.close()
		s.current = c
		s.candidate = nil
	}
}

func (s *source) newClient(r *protocol.MirrorRecord, properties config.Map, addrs []string) (*sourceClient, error) {
	c := &sourceClient{path: r.ConfigFile, properties: properties, addrs: addrs}
	c.seeds.Store(&addrs)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		properties, addrs, err := clientconfig.ReadSourceProperties(c.path, c.addrs)
		if err != nil {
			return nil, err
		}
		if !c.hasSettings(c.path, properties, addrs) { // every retry begins with connect, which applies them
			return nil, fmt.Errorf("the settings in %s have changed", c.path)
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return s.dial(ctx, network, addr)
	}
	var logged sync.Map
	security, err := s.logins.SourceOptions(properties, dial, func(note string) {
		if _, isRepeated := logged.LoadOrStore(note, true); !isRepeated {
			s.logger.Warn("keystore of mirror source needs attention", "note", note)
		}
	})
	if err != nil {
		return nil, err
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(addrs...), kgo.ClientID("jocko-mirror-" + r.Name), kgo.DisableClientMetrics(),
		kgo.BrokerMaxReadBytes(maxResponseBytes), kgo.MetadataMinAge(time.Second),
		kgo.RetryTimeout(retryTimeout), kgo.RequestRetries(4), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}
	if c.wire, err = kgo.NewClient(slices.Concat(options, envelope.Enable(), security)...); err != nil {
		return nil, err
	}
	return c, nil
}

func (s *source) close() {
	s.mu.Lock()
	s.isClosed = true
	s.mu.Unlock()
	s.disconnect()
}

// disconnect fails all requests in progress. The next one connects again.
func (s *source) disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.close()
	s.candidate.close()
	s.current = nil
	s.candidate = nil
}

// within returns the result of read or, after the timeout, fallback. A context is not enough: kgo ignores it while a request is
// queued behind another, to a broker that hangs. read then continues for a while, and must not modify the caller's state.
func within[T any](ctx context.Context, timeout time.Duration, fallback T, read func(context.Context) T) T {
	ctx, cancel := context.WithTimeout(ctx, timeout*3/4) // the rest is for a partial result
	defer cancel()
	result := make(chan T, 1)
	go func() { result <- read(ctx) }()
	select {
	case r := <-result:
		return r
	case <-time.After(timeout):
		return fallback
	}
}

// problem returns why the source cannot be used, or "".
func (s *source) problem() string {
	if f := s.failure.Load(); f != nil {
		return f.reason
	}
	return ""
}

// describe is requestMetadata, and records its outcome for problem.
func (s *source) describe(ctx context.Context, r *protocol.MirrorRecord, topics []string) (*sourceView, error) {
	view, err := s.requestMetadata(ctx, r, topics)
	switch {
	case err == nil:
		if s.failure.Swap(nil) != nil {
			s.logger.Info("mirror source is available again")
		}
	case errors.Is(err, kgo.ErrClientClosed):
		if reason := s.problem(); reason != "" { // a concurrent request has found the cause
			return nil, errors.New(reason)
		}
	case ctx.Err() == nil:
		failure := &sourceFailure{reason: err.Error(), since: time.Now()}
		if previous := s.failure.Load(); previous != nil {
			failure.since = previous.since
		}
		if s.failure.Swap(failure) == nil {
			s.logger.Warn("mirror source is unavailable; retrying", "error", err)
		}
	}
	return view, err
}

// requestMetadata returns the given topics or, for nil, all. It fails if the source cannot be used or is another cluster than
// before. The error contains no secret.
func (s *source) requestMetadata(ctx context.Context, r *protocol.MirrorRecord, topics []string) (*sourceView, error) {
	client, err := s.connect(r)
	if err != nil {
		return nil, fmt.Errorf("cannot use the source's settings: %w", redact.Error(err))
	}
	if err := client.resolveSeeds(ctx); err != nil {
		return nil, fmt.Errorf("cannot use the source's settings: %w", err)
	}
	s.renewLogin(client)
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, client.wire)
	if err != nil {
		client.hasSeeds.Store(false)
		return nil, explainConnection(r, err)
	}
	view := &sourceView{
		client: client.wire, brokers: resp.Brokers, fetchesByID: resp.Version >= 12,
		topics: make(map[string]*kmsg.MetadataResponseTopic, len(resp.Topics)),
	}
	if resp.ClusterID != nil {
		view.clusterID = *resp.ClusterID
	}
	if r.SourceClusterId != "" && view.clusterID != r.SourceClusterId {
		s.disconnect() // the client would stay with that cluster's brokers after the address is corrected
		return nil, fmt.Errorf("%s is cluster %s, but the mirror copies cluster %s", strings.Join(r.Bootstrap, ","), view.clusterID, r.SourceClusterId)
	}
	s.accept(client)
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if t.Topic == nil {
			continue
		}
		t.Partitions = slices.SortedFunc(slices.Values(t.Partitions), func(a, b kmsg.MetadataResponseTopicPartition) int {
			return int(a.Partition) - int(b.Partition)
		})
		view.topics[*t.Topic] = t
	}
	return view, nil
}

func explainConnection(r *protocol.MirrorRecord, err error) error {
	if explained := explainLogin(r, err); explained != nil {
		return explained
	}
	err = redact.Error(err)
	addrs := strings.Join(r.Bootstrap, ",")
	if op, ok := errors.AsType[*net.OpError](err); r.ConfigFile == "" && r.SourceClusterId == "" && (!ok || op.Op != "dial") {
		return fmt.Errorf("the source at %s does not respond (if it needs TLS or SASL, use --source-config): %w", addrs, err)
	}
	return fmt.Errorf("cannot connect to the source at %s: %w", addrs, err)
}

// findTopic returns the source of a mirrored topic. It fails if that is gone or is another topic now.
func (v *sourceView) findTopic(name string, id protocol.UUID) (*kmsg.MetadataResponseTopic, error) {
	t := v.topics[name]
	switch {
	case t == nil, t.ErrorCode == kerr.UnknownTopicOrPartition.Code:
		return nil, errSourceDeleted
	case t.ErrorCode != 0:
		return nil, explainCode(t.ErrorCode)
	case id != protocol.UUID{} && t.TopicID != id:
		return nil, errSourceRecreated
	}
	return t, nil
}

// findAddr returns a broker's host:port, or "" if it is not alive.
func (v *sourceView) findAddr(id int32) string {
	for _, b := range v.brokers {
		if b.NodeID == id {
			return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		}
	}
	return ""
}

// isIntact reports whether the source still has the topic that is mirrored. mirrored is nil after a promotion or a deletion.
func (v *sourceView) isIntact(name string, mirrored *protocol.MirroredTopicRecord) bool {
	if mirrored == nil {
		return false
	}
	_, err := v.findTopic(name, mirrored.SourceTopicId)
	return err == nil
}

// listPartitions returns the partitions of those of the topics that the source has.
func (v *sourceView) listPartitions(topics []string) (partitions []protocol.TopicPartition) {
	for _, name := range topics {
		if t := v.topics[name]; t != nil {
			for _, p := range t.Partitions {
				partitions = append(partitions, protocol.TopicPartition{Topic: name, Partition: p.Partition})
			}
		}
	}
	return partitions
}

// bounds are a source partition's log start offset and high watermark.
type bounds struct{ start, end int64 }

// The timestamps with which ListOffsets returns them.
const (
	earliest = -2
	latest   = -1
)

// listBounds omits the partitions for which the source returns an error, or nothing before ctx ends.
func listBounds(ctx context.Context, client *kgo.Client, partitions []protocol.TopicPartition) map[protocol.TopicPartition]bounds {
	if len(partitions) == 0 {
		return nil
	}
	starts := listOffsets(ctx, client, partitions, earliest)
	all := make(map[protocol.TopicPartition]bounds, len(starts))
	for tp, end := range listOffsets(ctx, client, partitions, latest) {
		if start, ok := starts[tp]; ok {
			all[tp] = bounds{start, end}
		}
	}
	return all
}

func listOffsets(ctx context.Context, client *kgo.Client, partitions []protocol.TopicPartition, timestamp int64,
) map[protocol.TopicPartition]int64 {
	byTopic := make(map[string][]kmsg.ListOffsetsRequestTopicPartition)
	for _, tp := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition = tp.Partition
		p.Timestamp = timestamp
		byTopic[tp.Topic] = append(byTopic[tp.Topic], p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	for name, listed := range byTopic {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: name, Partitions: listed})
	}
	offsets := make(map[protocol.TopicPartition]int64, len(partitions))
	for _, shard := range client.RequestSharded(ctx, req) {
		resp, ok := shard.Resp.(*kmsg.ListOffsetsResponse)
		if !ok {
			continue
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 && p.Offset >= 0 {
					offsets[protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
				}
			}
		}
	}
	return offsets
}
