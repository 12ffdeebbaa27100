package main

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
)

// startConsole runs `jocko console` until the test ends, and returns the two parts of the URL that it prints.
func startConsole(t *testing.T, flags string) (url, token string) {
	printed, out := io.Pipe()
	interrupt, wait := startCommand(t, nil, out, strings.Fields("console --listen 127.0.0.1:0 "+flags)...)
	go func() {
		_, err := wait()
		out.CloseWithError(err)
	}()
	t.Cleanup(func() {
		interrupt()
		_, _ = io.Copy(io.Discard, printed) // until the command has ended
	})
	banner, err := bufio.NewReader(printed).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	_, url, _ = strings.Cut(strings.TrimSpace(banner), " is at ")
	url, token, _ = strings.Cut(url, "#token=")
	return url, token
}

// getWithHeader returns the status and the body of a GET request that has one header.
func getWithHeader(t *testing.T, url, name, value string) (status int, body string) {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	req.Header.Set(name, value)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(data)
}

func TestConsoleRejectsProxyUnlessLoginIsDecided(t *testing.T) {
	t.Setenv(bootstrapEnv, testCluster(t))
	for flags, want := range map[string]int{
		"": http.StatusForbidden, "--behind-proxy": http.StatusForbidden, "--no-login": http.StatusOK, "--login": http.StatusOK,
	} {
		url, _ := startConsole(t, flags)
		if status, _ := getWithHeader(t, url, "X-Forwarded-For", "203.0.113.9"); status != want {
			t.Errorf("%q: got status %d, want %d", flags, status, want)
		}
	}
}

func TestConsoleRequiresItsTokenByDefault(t *testing.T) {
	t.Setenv(bootstrapEnv, testCluster(t))
	url, token := startConsole(t, "")
	_, otherToken := startConsole(t, "--read-only")
	for sent, want := range map[string]int{token: http.StatusOK, otherToken: http.StatusUnauthorized, "": http.StatusUnauthorized} {
		if status, body := getWithHeader(t, url+"api/topics", "Authorization", "Bearer "+sent); status != want {
			t.Errorf("token %q: got %d %s, want %d", sent, status, body, want)
		}
	}
	if token == "" || otherToken == "" || token == otherToken {
		t.Errorf("the tokens are %q and %q", token, otherToken)
	}
	for flags, want := range map[string]int{"--no-login": http.StatusOK, "--login": http.StatusUnauthorized} {
		url, token := startConsole(t, flags)
		if status, _ := getWithHeader(t, url+"api/topics", "Accept", "*/*"); status != want || token != "" {
			t.Errorf("%s: got status %d and token %q, want %d and none", flags, status, token, want)
		}
	}
}

func TestConsoleObeysIsolationLevel(t *testing.T) {
	t.Setenv(bootstrapEnv, testCluster(t))
	for flags, want := range map[string]string{"": `"read_committed":true`, "-X isolation.level=read_uncommitted": `"read_committed":false`} {
		url, token := startConsole(t, flags)
		if _, body := getWithHeader(t, url+"api/session", "Authorization", "Bearer "+token); !strings.Contains(body, want) {
			t.Errorf("%q: got %s, want %s", flags, body, want)
		}
	}
}
