package broker

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

const (
	// maxTelemetryQueued bounds the pushes queued for the receiver. Further pushes are rejected, and the client's
	// next push covers them.
	maxTelemetryQueued = 256
	// maxTelemetryBytes bounds their size.
	maxTelemetryBytes = 16 << 20
	// telemetryTimeout bounds one request to the receiver.
	telemetryTimeout = 10 * time.Second
	// telemetryIdleTimeout is how long an idle connection to the receiver stays open.
	telemetryIdleTimeout = 90 * time.Second
)

// Forwarder forwards client metrics to an OTLP/HTTP receiver. Clients push OTLP MetricsData, which has the same wire
// format as the receiver's ExportMetricsServiceRequest: both are a list of resource metrics in field 1.
type Forwarder struct {
	url    string
	queue  chan push
	client *http.Client
	logger *slog.Logger

	mu     sync.Mutex
	queued tenant.Slots
	bytes  tenant.Slots
}

type push struct {
	sender  *tenant.Account
	gzipped bool
	metrics []byte
}

// Dialer opens a connection.
type Dialer func(ctx context.Context, network, addr string) (net.Conn, error)

// NewForwarder returns a Forwarder for url that honors the environment's proxy settings. Call Run to start it.
func NewForwarder(url string, dial Dialer, logger *slog.Logger) *Forwarder {
	transport := &http.Transport{
		DialContext: dial, Proxy: http.ProxyFromEnvironment,
		ForceAttemptHTTP2: true, TLSHandshakeTimeout: telemetryTimeout,
		MaxIdleConns: 1, IdleConnTimeout: telemetryIdleTimeout,
	}
	return &Forwarder{
		url: url, queue: make(chan push, maxTelemetryQueued),
		client: &http.Client{Transport: transport, Timeout: telemetryTimeout}, logger: logger,
	}
}

// forward queues a push. The metrics are copied: they alias the request. A tenant may take half of the slots that the
// others leave.
func (f *Forwarder) forward(sender *tenant.Account, gzipped bool, metrics []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	free := cap(f.queue) - len(f.queue)
	if free == 0 || sender != nil && f.queued.Held(sender) >= free || !f.bytes.TryAdd(sender, len(metrics), maxTelemetryBytes) {
		return protocol.ErrThrottlingQuotaExceeded
	}
	f.queued.Add(sender, 1)
	f.queue <- push{sender, gzipped, bytes.Clone(metrics)} // only senders that hold mu fill the queue
	return nil
}

func (f *Forwarder) release(p push) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queued.Add(p.sender, -1)
	f.bytes.Add(p.sender, -len(p.metrics))
}

// Run sends queued pushes until ctx ends. It logs only the first of consecutive failures. It always returns nil: a push
// that fails is dropped.
func (f *Forwarder) Run(ctx context.Context) error {
	defer f.client.CloseIdleConnections()
	failing := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case p := <-f.queue:
			err := f.send(ctx, p)
			f.release(p)
			if err != nil && !failing {
				f.logger.Warn("client metrics forwarding failed", "endpoint", redact.Text(f.url), "error", redact.Error(err))
			}
			failing = err != nil
		}
	}
}

func (f *Forwarder) send(ctx context.Context, p push) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, f.url, bytes.NewReader(p.metrics))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	if p.gzipped {
		req.Header.Set("Content-Encoding", "gzip")
	}
	resp, err := f.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10)); err != nil {
		return err
	}
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("receiver returned %s", resp.Status)
	}
	return nil
}
