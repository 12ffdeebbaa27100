package control

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
)

// lineRequest is a call that arrives as a line of JSON.
type lineRequest struct {
	ID     int64  `json:"id"`
	Method string `json:"method"`
	Path   string `json:"path"`
	Body   string `json:"body"`
}

// ServeLines serves the calls that arrive on in, one per line, and writes their responses to out in the order of their completion.
// It returns when in ends or fails. The calls need no token, because only the process that started the cluster holds the pipe.
//
// This transport exists because the HTTP mocks of Node.js intercept even the sockets of a test's process.
func (a *API) ServeLines(ctx context.Context, in io.Reader, out io.Writer) {
	var outMu sync.Mutex
	for reader := bufio.NewReader(in); ; {
		line, err := reader.ReadBytes('\n')
		if err != nil {
			return
		}
		if len(bytes.TrimSpace(line)) > 0 {
			go a.serveLine(ctx, line, &lineResponse{out: out, outMu: &outMu})
		}
	}
}

func (a *API) serveLine(ctx context.Context, line []byte, w *lineResponse) {
	var call lineRequest
	var r *http.Request
	err := decode(bytes.NewReader(line), &call)
	if err == nil {
		r, err = http.NewRequestWithContext(ctx, call.Method, call.Path, strings.NewReader(call.Body))
	}
	w.id = call.ID
	if err != nil {
		respondWithError(w, http.StatusBadRequest, fmt.Sprintf("invalid line on standard input: %v", err))
		return
	}
	a.mux.ServeHTTP(w, r)
}

// lineResponse is an http.ResponseWriter that writes a response as a line of JSON. Write must be called once, with the whole body.
type lineResponse struct {
	out    io.Writer
	outMu  *sync.Mutex
	id     int64
	status int
}

func (*lineResponse) Header() http.Header      { return make(http.Header) }
func (w *lineResponse) WriteHeader(status int) { w.status = status }

func (w *lineResponse) Write(body []byte) (int, error) {
	w.outMu.Lock()
	defer w.outMu.Unlock()
	return len(body), json.NewEncoder(w.out).Encode(map[string]any{"id": w.id, "status": w.status, "body": json.RawMessage(body)})
}
