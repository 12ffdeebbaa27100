package node

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
)

// levels maps Kafka's log level names to slog levels. TRACE and FATAL map to the nearest level.
var levels = map[string]slog.Level{
	"TRACE": slog.LevelDebug, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo,
	"WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": slog.LevelError,
}

// logLevel returns Kafka's name for the current log level.
func (n *Node) logLevel() string { return n.env.Level.Level().String() }

// setLogLevel applies the config of this broker's root logger (KIP-412), or logger.level if there is none.
func (n *Node) setLogLevel(img *metadata.Image) {
	own := img.Config(metadata.Resource{
		Type: metadata.BrokerLoggerResource,
		Name: fmt.Sprint(n.store.Self()),
	})
	level, ok := levels[strings.ToUpper(own[controller.RootLogger])]
	if !ok {
		level = levels[strings.ToUpper(config.LoggerLevel.In(n.static))]
	}
	if n.env.Level.Level() != level {
		n.env.Level.Set(level)
	}
}
