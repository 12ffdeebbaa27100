package broker

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/redact"
)

const (
	// maxTelemetryQueued bounds the pushes queued for the receiver. Further pushes are rejected, and the client's
	// next push covers them.
	maxTelemetryQueued = 256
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
}

type push struct {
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

// forward queues a push. The metrics are copied: they alias the request.
func (f *Forwarder) forward(_, gzipped bool, metrics []byte) error {
	select {
	case f.queue <- push{gzipped, bytes.Clone(metrics)}:
		return nil
	default:
		return protocol.ErrThrottlingQuotaExceeded
	}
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
