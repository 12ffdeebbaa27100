package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/audit"
)

// auditLoggers are the two inputs of the audit log. Both are nil if it is disabled.
type auditLoggers struct {
	events  *slog.Logger // logins and denials
	changes *slog.Logger // administrative changes, which reach the main log too while they are within their client's share
}

// openAuditLog starts the audit log. It must start before the listeners, so that it stops after the last request.
// Events for a file stay queued until createFile has succeeded, so that a node that fails before then writes nothing.
func (n *Node) openAuditLog(comps *components) (createFile func() error) {
	noFile := func() error { return nil }
	cfg, main := n.static, n.env.Logger
	path := config.AuditLogFile.In(cfg)
	if !config.AuditLogEnable.In(cfg) || path == "" && !n.usesSecurity() {
		return noFile
	}
	maxBytes, backups := config.AuditLogFileMaxBytes.In(cfg), config.AuditLogFileBackups.In(cfg)
	options := audit.Options{
		Errors: main, HistoryBytes: float64(maxBytes) * float64(backups), Summarized: &n.metrics.Server.AuditSummarized,
	}
	if path == "" {
		log := audit.New(main.With("log", "audit").Handler(), options)
		n.audit = auditLoggers{events: log.Events(), changes: log.UnqueuedChanges()}
		comps.add("audit log", log.Run, nil)
		return noFile
	}
	file := audit.NewFileWriter(path, maxBytes, backups)
	log := audit.New(slog.NewJSONHandler(file, nil), options)
	n.audit = auditLoggers{events: log.Events(), changes: log.Changes(main.Handler())}
	created := make(chan struct{})
	comps.add("audit log", func(ctx context.Context) error {
		select {
		case <-created:
		case <-ctx.Done():
		}
		select {
		case <-created: // also if ctx has ended, to write what is queued
			return log.Run(ctx)
		default:
			return nil
		}
	}, file.Close)
	return func() error {
		if err := audit.CreateFile(path); err != nil {
			return fmt.Errorf("%s: %w", config.AuditLogFile.Name, err)
		}
		close(created)
		return nil
	}
}

// checkAuditFile fails if the audit log's path is a directory. It creates nothing.
func (n *Node) checkAuditFile() error {
	path := config.AuditLogFile.In(n.static)
	if info, err := os.Stat(path); err == nil && info.IsDir() && config.AuditLogEnable.In(n.static) {
		return fmt.Errorf("%s: %s is a directory", config.AuditLogFile.Name, path)
	}
	return nil
}

// usesSecurity reports whether the node authenticates or authorizes any client.
func (n *Node) usesSecurity() bool {
	return n.authorizer != nil || slices.ContainsFunc(n.endpoints.Listen, func(e config.Endpoint) bool {
		return e.Protocol.UsesTLS() || e.Protocol.UsesSASL()
	})
}
