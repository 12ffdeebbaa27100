package main

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestConsoleRejectsProxyUnlessLoginIsDecided(t *testing.T) {
	t.Setenv(bootstrapEnv, testCluster(t))
	for flags, want := range map[string]int{
		"": http.StatusForbidden, "--behind-proxy": http.StatusForbidden, "--no-login": http.StatusOK, "--login": http.StatusOK,
	} {
		printed, out := io.Pipe()
		interrupt, wait := startCommand(t, nil, out, strings.Fields("console --listen 127.0.0.1:0 "+flags)...)
		go func() {
			_, err := wait()
			out.CloseWithError(err)
		}()
		banner, err := bufio.NewReader(printed).ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		words := strings.Fields(banner)
		req, err := http.NewRequest(http.MethodGet, words[len(words)-1], nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Close = true
		req.Header.Set("X-Forwarded-For", "203.0.113.9")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%q: got status %d, want %d", flags, resp.StatusCode, want)
		}
		interrupt()
		_, _ = io.Copy(io.Discard, printed) // until the command has ended
	}
}
