package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

const (
	// peerPatience is how long systemctl start waits for a node that finds no controller. The nodes of a cluster may be
	// started one after another, so the command for the first node must return before that node can serve.
	peerPatience = 10 * time.Second
	// startupPollInterval is the time between two looks at a starting node.
	startupPollInterval = 250 * time.Millisecond

	statusServing  = "broker is serving"
	statusStopping = "broker is stopping"
	// Every user of the host can read the status, so it omits the error, which may quote the configuration.
	statusFailed       = "broker has failed: journalctl shows the cause"
	statusWithoutPeers = "broker is not serving yet: waiting for other nodes, because it finds no controller"
)

// startingNode is the part of a node that describes its startup.
type startingNode interface {
	Ready() <-chan struct{}
	StartupStep() string
	LacksController() bool
}

// systemdReporter tells systemd when the start of the service is complete, and what the broker is doing. Outside a service, it does nothing.
type systemdReporter struct {
	// notify sends a message of the protocol sd_notify.
	notify func(message string)
}

func newSystemdReporter(logger *slog.Logger) systemdReporter {
	return systemdReporter{notify: func(message string) {
		if _, err := daemon.SdNotify(false, message); err != nil {
			logger.Warn("cannot notify systemd", "error", err)
		}
	}}
}

// followStartup reports each step of the startup, and returns when the node serves or ctx ends. It lets systemctl start return
// early only if the node has lacked a controller for peerPatience, and never because the node's own recovery is slow.
func (r systemdReporter) followStartup(ctx context.Context, n startingNode) {
	ticker := time.NewTicker(startupPollInterval)
	defer ticker.Stop()
	var reported string
	patienceEnds := time.Now().Add(peerPatience)
	for {
		select {
		case <-n.Ready():
			return
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if !n.LacksController() {
			patienceEnds = time.Now().Add(peerPatience)
		}
		message := "STATUS=" + n.StartupStep()
		if !time.Now().Before(patienceEnds) {
			message = daemon.SdNotifyReady + "\nSTATUS=" + statusWithoutPeers
		}
		if message != reported {
			r.notify(message)
			reported = message
		}
	}
}

func (r systemdReporter) reportServing() {
	r.notify(daemon.SdNotifyReady + "\nSTATUS=" + statusServing)
}

func (r systemdReporter) reportStopping() {
	r.notify("STATUS=" + statusStopping)
}

func (r systemdReporter) reportFailure() {
	r.notify("STATUS=" + statusFailed)
}
