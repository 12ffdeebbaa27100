package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newClient() *cobra.Command {
	return commandGroup("client", "Show who is connected, and which topics they use", newClientList())
}

var clientOrders = []string{client.ByTraffic, client.ByRequests, client.ByConnections, client.ByUser}

type clientList struct {
	conn   connection
	format outputFormat
	filter client.ClientFilter
	order  string
}

func newClientList() *cobra.Command {
	var c clientList
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the clients of all brokers, with their topics and rates",
		Long: `List the clients of all brokers, the busiest first. A row stands for all connections with the same
user, client ID, software and IP address. It shows the topics that the client has written and read in
the last ten minutes, and its rates over the last 30 to 60 seconds. IDLE is the time since the client
last used one of these topics. A client that has disconnected stays for ten minutes, with 0 connections.

You see only the topics that you may describe, and only the traffic on them. Without DESCRIBE on the
cluster, you also see only the clients of those topics. Apache Kafka cannot list its clients.`,
		Example: `  jocko client list
  jocko client list --topic orders
  jocko client list --user billing --sort requests --watch`,
		Args: maxArgs(0),
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringSliceVar(&c.filter.Topics, "topic", nil, "only the clients of the topic with this `name`, and their traffic on it (repeatable)")
	f.StringArrayVar(&c.filter.Users, "user", nil, "only the clients of the user with this `name` (repeatable)")
	f.StringVar(&c.order, "sort", client.ByTraffic, "the `order` of the rows: "+strings.Join(clientOrders, ", "))
	completeValues(cmd, "sort", clientOrders...)
	c.conn.addFlags(cmd)
	completeTopicFlag(cmd, &c.conn, "topic")
	c.conn.addWatchFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *clientList) run(cmd *cobra.Command, _ []string) error {
	if !slices.Contains(clientOrders, c.order) {
		return usagef("--sort %q: want one of %s", c.order, strings.Join(clientOrders, ", "))
	}
	list := func(ctx context.Context, adm client.Client) (*client.ClientList, error) {
		found, err := client.ListClients(ctx, adm, c.filter)
		if found != nil {
			client.SortClients(found.Clients, c.order)
		}
		return found, err
	}
	return queryPartial(cmd, &c.conn, c.format, list, printClients)
}

func printClients(out io.Writer, list *client.ClientList) error {
	var rows [][]string
	for i := range list.Clients {
		rows = append(rows, formatClientRow(&list.Clients[i]))
	}
	header := []string{"USER", "CLIENT-ID", "SOFTWARE", "ADDRESS", "CONNECTIONS", "IN/S", "OUT/S", "REQUESTS/S", "IDLE", "WRITES", "READS"}
	err := writeTable(out, header, rows)
	if list.IsRestricted {
		fmt.Fprintln(out, "Without DESCRIBE on the cluster, you see only the clients of the topics that you may describe.")
	}
	if list.LacksTopics {
		fmt.Fprintln(out, "A broker has more clients and topics than it can track, so some topics are missing.")
	}
	return err
}

// maxTopicsInRow keeps a row on one line. JSON has all topics.
const maxTopicsInRow = 3

func formatClientRow(c *client.ConnectedClient) []string {
	var written, read []string
	for _, t := range c.Topics {
		if t.WriteIdleMs != nil {
			written = append(written, t.Topic)
		}
		if t.ReadIdleMs != nil {
			read = append(read, t.Topic)
		}
	}
	requests, idle := "-", "-"
	if c.Requests != nil {
		requests = strconv.FormatFloat(*c.Requests, 'f', 1, 64)
	}
	if ms := c.IdleMs(); ms != nil {
		idle = (time.Duration(*ms) * time.Millisecond).Truncate(time.Second).String()
	}
	return []string{
		c.User, orDash(c.ClientID), orDash(strings.TrimSpace(c.Software + " " + c.Version)), c.Address, strconv.Itoa(c.Connections),
		config.HumanBytes(c.BytesIn), config.HumanBytes(c.BytesOut), requests, idle,
		orDash(health.Abbreviate(written, maxTopicsInRow)), orDash(health.Abbreviate(read, maxTopicsInRow)),
	}
}
