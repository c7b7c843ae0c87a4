package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"kvnet/internal/quote"
	"kvnet/northbound/api"
)

// Client calls one server with one account.
type Client struct {
	// URL is the address of the server, such as http://127.0.0.1:8181.
	URL, User, Password string
	// Timeout bounds each call of Get, Ask and Write; 0: only the context does.
	Timeout time.Duration
	// SameOriginAuth stops at a redirect to another scheme, host or port, so that the password goes only to URL.
	SameOriginAuth bool
	// Consistent makes each GET include every acknowledged write. A server that is cut off from the others then responds with 503.
	Consistent bool

	servers *servers // nil: URL is the only one
	ifMatch string   // the header If-Match, in a copy that makes one write
}

// Refusal is an answer that isn't a success.
type Refusal struct {
	Status int
	// RetryAfter is how long the server asks the client to wait before it tries again, or 0.
	RetryAfter time.Duration
	// Message says why, if the server does.
	Message string
	// Request is the index of the request for which a Commit was refused, and Holder the object that uses a value which
	// that request asks for. Either may be nil.
	Request *int
	Holder  *api.ObjectRef
}

// Error implements error.
func (r *Refusal) Error() string {
	text := fmt.Sprintf("the server responded with %d %s", r.Status, http.StatusText(r.Status))
	if r.Message != "" {
		text += ": " + quote.Message(r.Message)
	}
	return text
}

// Open sends a request and returns the answer, whose body the caller closes. body is JSON, or
// nil. If the answer is no success, the error is a *Refusal.
func (c Client) Open(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	if c.servers != nil {
		return c.failOver(ctx, method, path, body)
	}
	return c.open(ctx, method, path, body)
}

func (c Client) open(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	var reader io.Reader
	if body != nil {
		reader = bytes.NewReader(body)
	}
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimRight(c.URL, "/")+path, reader)
	if err != nil {
		return nil, err
	}
	if body != nil { // ONOS refuses a type without a body
		req.Header.Set("Content-Type", "application/json")
	}
	if c.Consistent && method == http.MethodGet {
		query := req.URL.Query()
		query.Set("consistent", "true")
		req.URL.RawQuery = query.Encode()
	}
	if c.ifMatch != "" {
		req.Header.Set("If-Match", c.ifMatch)
	}
	req.SetBasicAuth(c.User, c.Password)
	resp, err := send(req, c.SameOriginAuth)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusMultipleChoices {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }()
	if to, err := resp.Location(); err == nil && resp.StatusCode < http.StatusBadRequest {
		return nil, &Refusal{Status: resp.StatusCode, Message: fmt.Sprintf("the redirect of %s to %s was not followed; use that server's URL", method, to.Redacted())}
	}
	var answer struct {
		Message string
		Request *int
		Holder  *api.ObjectRef
	}
	_ = json.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(&answer)  // the status says enough
	seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16) // kvnet sends no dates
	return nil, &Refusal{resp.StatusCode, time.Duration(seconds) * time.Second, answer.Message, answer.Request, answer.Holder}
}

// maxAnswer bounds what is read of an answer.
const maxAnswer = 256 << 20

// Get reads the answer of a GET into v.
func (c Client) Get(ctx context.Context, path string, v any) error {
	return c.Ask(ctx, http.MethodGet, path, nil, v)
}

func (c Client) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.Timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, c.Timeout)
}

// Ask sends a request and reads the answer into v.
func (c Client) Ask(ctx context.Context, method, path string, body []byte, v any) error {
	_, err := c.ask(ctx, method, path, body, v)
	return err
}

// ask is Ask, and also returns the headers of the response.
func (c Client) ask(ctx context.Context, method, path string, body []byte, v any) (http.Header, error) {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	resp, err := c.Open(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(v); err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	return resp.Header, nil
}

// Write sends a body and returns what the server warns of.
func (c Client) Write(ctx context.Context, method, path string, body []byte) (warnings []string, err error) {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	resp, err := c.Open(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	for _, w := range resp.Header.Values("Warning") { // 199 kvnet "text"
		text := w[strings.IndexByte(w, '"')+1:]
		if s, err := strconv.Unquote(`"` + text); err == nil {
			text = s
		}
		warnings = append(warnings, text)
	}
	return warnings, nil
}
