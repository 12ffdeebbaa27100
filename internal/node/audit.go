package node

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/travisjeffery/jocko/internal/audit"
	"github.com/travisjeffery/jocko/internal/config"
)

// auditLoggers are the two inputs of the audit log. Both are nil if it is disabled.
type auditLoggers struct {
	events  *slog.Logger // logins and denials
	changes *slog.Logger // administrative changes, which always reach the main log too
}

// openAuditLog starts the audit log. It must start before the listeners, so that it stops after the last request.
func (n *Node) openAuditLog(comps *components) error {
	cfg, main := n.static, n.env.Logger
	path := config.AuditLogFile.In(cfg)
	if !config.AuditLogEnable.In(cfg) || path == "" && !n.usesSecurity() {
		return nil
	}
	maxBytes, backups := config.AuditLogFileMaxBytes.In(cfg), config.AuditLogFileBackups.In(cfg)
	options := audit.Options{
		Errors: main, HistoryBytes: float64(maxBytes) * float64(backups), Summarized: &n.metrics.Server.AuditSummarized,
	}
	if path == "" {
		log := audit.New(main.With("log", "audit").Handler(), options)
		n.audit = auditLoggers{events: log.Events(), changes: log.UnqueuedChanges()}
		comps.add("audit log", log.Run, nil)
		return nil
	}
	file, err := audit.OpenFile(path, maxBytes, backups)
	if err != nil {
		return fmt.Errorf("%s: %w", config.AuditLogFile.Name, err)
	}
	log := audit.New(slog.NewJSONHandler(file, nil), options)
	n.audit = auditLoggers{events: log.Events(), changes: log.Changes(main.Handler())}
	comps.add("audit log", log.Run, file.Close)
	return nil
}

// usesSecurity reports whether the node authenticates or authorizes any client.
func (n *Node) usesSecurity() bool {
	return n.authorizer != nil || slices.ContainsFunc(n.endpoints.Listen, func(e config.Endpoint) bool {
		return e.Protocol.UsesTLS() || e.Protocol.UsesSASL()
	})
}
