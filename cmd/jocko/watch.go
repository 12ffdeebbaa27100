package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/term"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	defaultWatchInterval = 2 * time.Second
	// minWatchInterval keeps a typing error from flooding the cluster with requests.
	minWatchInterval = 100 * time.Millisecond
)

// watchState holds the flags of --watch, and the client that its refreshes share.
type watchState struct {
	enabled  bool
	interval time.Duration
	wire     *kgo.Client // nil before the first refresh and after a failed one
}

// addWatchFlags adds --watch and --interval to a command that changes nothing. They take effect in query and queryItems.
func (c *connection) addWatchFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&c.watch.enabled, "watch", "w", false, "repeat until interrupted; see jocko help output")
	cmd.Flags().DurationVar(&c.watch.interval, "interval", defaultWatchInterval, "time between the refreshes of --watch")
}

// callOnWatchClient is admin for --watch. It keeps the client, because a new one would log in on every refresh. After an
// error it starts again from the bootstrap addresses, in case the brokers have moved.
func (c *connection) callOnWatchClient(ctx context.Context, f func(context.Context, client.Client) error) (err error) {
	if c.watch.wire == nil {
		if c.watch.wire, err = c.open(ctx); err != nil {
			return err
		}
	}
	if err = c.call(ctx, c.watch.wire, f); err != nil {
		c.closeWatchClient()
	}
	return err
}

func (c *connection) closeWatchClient() {
	if c.watch.wire != nil {
		c.watch.wire.Close()
		c.watch.wire = nil
	}
}

// show calls refresh with the command's output and returns its error. With --watch, it instead repeats refresh until the
// command is interrupted, and then returns nil. It prints the errors of refresh, and returns only those that a retry
// cannot fix: invalid settings, a rejected login and a failed write.
func (c *connection) show(cmd *cobra.Command, format outputFormat, refresh func(out io.Writer) error) error {
	switch {
	case !c.watch.enabled && cmd.Flags().Changed("interval"):
		return usagef("--interval requires --watch")
	case !c.watch.enabled:
		return refresh(cmd.OutOrStdout())
	case c.watch.interval < minWatchInterval:
		return usagef("--interval %v: want at least %v", c.watch.interval, minWatchInterval)
	}
	defer c.closeWatchClient()
	for {
		// The result is buffered, so that the previous one stays on the screen while the cluster is slow.
		var result bytes.Buffer
		err := refresh(withColorOf(cmd.OutOrStdout(), &result))
		switch {
		case cmd.Context().Err() != nil:
			return nil
		case errors.As(err, new(*usageError)), errors.As(err, new(*propertiesError)), client.IsRejected(err):
			return err
		}
		if err := c.printRefresh(cmd, format, result.Bytes(), err); err != nil {
			return err
		}
		select {
		case <-time.After(c.watch.interval):
		case <-cmd.Context().Done():
			return nil
		}
	}
}

// printRefresh prints the result and the error of one refresh. Either may be empty.
func (c *connection) printRefresh(cmd *cobra.Command, format outputFormat, result []byte, failed error) error {
	var problem bytes.Buffer
	if failed != nil {
		describeFailure(cmd, &runError{failed}).print(withColorOf(cmd.ErrOrStderr(), &problem), format.json())
	}
	out := cmd.OutOrStdout()
	heading := paint(out, styleHeading, fmt.Sprintf("%s  %s, every %v", time.Now().UTC().Format(time.RFC3339),
		cmd.CommandPath(), c.watch.interval))
	var text bytes.Buffer
	switch {
	case format.json() && len(result) > 0:
		if err := json.Compact(&text, result); err != nil {
			return err
		}
		text.WriteByte('\n')
	case format.json():
	case isTerminal(out):
		_, height, _ := term.GetSize(int(streamFile(out).Fd())) // 0 if unknown
		const otherLines = 3                                    // the heading, the empty line and the cursor's
		lines := height - otherLines - bytes.Count(problem.Bytes(), []byte("\n"))
		fmt.Fprintf(&text, "%s%s\n\n%s", clearScreen, heading, firstLines(string(result), lines))
	default:
		fmt.Fprintf(&text, "%s\n%s\n", heading, result)
	}
	if _, err := text.WriteTo(out); err != nil {
		return err
	}
	_, err := problem.WriteTo(cmd.ErrOrStderr())
	return err
}

// firstLines shortens text to limit lines, the last of which counts the omitted ones. A limit below 2 means none.
func firstLines(text string, limit int) string {
	lines := slices.Collect(strings.Lines(text))
	if limit < 2 || len(lines) <= limit {
		return text
	}
	shown := limit - 1
	return fmt.Sprintf("%s... and %d more lines\n", strings.Join(lines[:shown], ""), len(lines)-shown)
}
