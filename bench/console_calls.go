package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"time"
)

// The workload of this file times the console's API beside the command that does the same.

func consoleRecordsRow() *workload {
	w := commandRow("console-records", "finding and writing records through the console, in 10,000 and 2 million records", measureConsoleRecords)
	w.config["admin.listener"] = "127.0.0.1:0"
	return w
}

func measureConsoleRecords(c *cli, e *env) values {
	url, err := findConsoleURL(c.broker)
	c.err = errors.Join(c.err, err)
	filter := "value.customer.id = " + itoa(soughtCustomer)
	v := values{}
	for topic, records := range map[string]int{"small": 10_000, "large": e.scaled(2_000_000)} {
		sought, err := writeOrders(filepath.Join(c.dir, "orders.jsonl"), records)
		c.err = errors.Join(c.err, err)
		c.run("topic", "create", topic, "--partitions", "6")
		c.run("produce", topic, "orders.jsonl", "--quiet")

		began := time.Now()
		lines, _, _ := c.run("consume", topic, "--exit", "--filter", filter)
		v[topic+" command ms"] = millisecondsSince(began)
		if c.err != nil {
			return v
		}
		began = time.Now()
		found, err := findInConsole(c.ctx, url, topic, filter)
		v[topic+" console ms"] = millisecondsSince(began)
		if printed := bytes.Count(lines, []byte("\n")); err != nil || found != sought || printed != sought {
			c.err = errors.Join(fmt.Errorf("VOID: the console found %d and the command %d of %d records", found, printed, sought), err)
		}
	}
	const writes = 100
	began := time.Now()
	for i := 0; i < writes && c.err == nil; i++ {
		_, c.err = callConsole(c.ctx, url+"api/records/produce", map[string]any{"topic": "small", "record": map[string]any{"value": "tea"}})
	}
	v["write ms"] = millisecondsSince(began) / writes
	return v
}

// findInConsole reads page after page, as the search of a whole topic does, and returns the number of matching records.
func findInConsole(ctx context.Context, url, topic, filter string) (found int, _ error) {
	for next := ""; ; {
		body, err := callConsole(ctx, url+"api/records/read", map[string]any{"topic": topic, "filter": filter, "from": "newest", "next": next})
		if err != nil {
			return found, err
		}
		var page struct {
			Records []json.RawMessage
			Next    string
		}
		err = json.Unmarshal(body, &page)
		found, next = found+len(page.Records), page.Next
		if err != nil || next == "" {
			return found, err
		}
	}
}

// callConsole returns the response to a call of the console's API. A call without input is a GET.
func callConsole(ctx context.Context, url string, input map[string]any) ([]byte, error) {
	method, body := http.MethodGet, new(bytes.Buffer)
	if input != nil {
		method = http.MethodPost
		if err := json.NewEncoder(body).Encode(input); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, text)
	}
	return text, err
}

func millisecondsSince(t time.Time) float64 { return time.Since(t).Seconds() * 1000 }
