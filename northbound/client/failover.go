package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// How long a server has before the next one is tried. The last one has all the time that is left.
const (
	connectTimeout  = 3 * time.Second
	responseTimeout = 15 * time.Second
)

// servers are the URLs of one cluster. The copies of a Client share them.
type servers struct {
	urls []string
	// current is the index of the one that answered last.
	current atomic.Int32
	// answered is when it did, or nil if it has not, or has failed since.
	answered atomic.Pointer[time.Time]
	// responseTimeout is shorter in tests.
	responseTimeout time.Duration
}

// WithServers returns a client that uses the first of several servers that answers, and stays with it.
// A GET moves on after any failure or a 503. Other requests move on only if they were not sent, since
// they may have taken effect. So they go to a server that has just answered, or else to the first that is ready.
func (c Client) WithServers(urls ...string) Client {
	c.URL, c.servers = urls[0], nil
	if len(urls) > 1 {
		c.servers = &servers{urls: urls, responseTimeout: responseTimeout}
	}
	return c
}

func (c Client) failOver(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	if answered := c.servers.answered.Load(); method != http.MethodGet && (answered == nil || time.Since(*answered) > connectTimeout) {
		c.chooseServer(ctx)
	}
	urls, first := c.servers.urls, int(c.servers.current.Load())
	var errs []error
	for i := range urls {
		at := (first + i) % len(urls)
		c.URL = urls[at]
		resp, sent, err := c.attempt(ctx, method, path, body, i == len(urls)-1)
		refusal, answered := errors.AsType[*Refusal](err)
		if err == nil || answered && refusal.Status < http.StatusBadGateway || ctx.Err() != nil {
			c.servers.current.Store(int32(at))
			if err == nil || answered {
				c.servers.answered.Store(new(time.Now()))
			}
			return resp, err
		}
		c.servers.answered.Store(nil)
		if errs = append(errs, err); sent && method != http.MethodGet {
			c.servers.current.Store(int32((at + 1) % len(urls)))
			break
		}
	}
	return nil, errors.Join(errs...)
}

// chooseServer makes the first server current that is ready. If none is, one that responds can at least say why.
func (c Client) chooseServer(ctx context.Context) {
	urls, first := c.servers.urls, int(c.servers.current.Load())
	var responsive []int
	for i := range urls {
		at := (first + i) % len(urls)
		c.URL = urls[at]
		resp, _, err := c.attempt(ctx, http.MethodGet, "/readyz", nil, false)
		if err == nil {
			_ = resp.Body.Close()
		}
		refusal, answered := errors.AsType[*Refusal](err)
		if err == nil || answered && refusal.Status < http.StatusBadGateway { // a proxy may hide that path
			c.servers.current.Store(int32(at))
			return
		}
		if answered && refusal.Status == http.StatusServiceUnavailable {
			responsive = append(responsive, at)
		}
	}
	if len(responsive) > 0 {
		c.servers.current.Store(int32(responsive[0]))
	}
}

// attempt sends a request to c.URL, and reports whether the server may have got it.
func (c Client) attempt(ctx context.Context, method, path string, body []byte, last bool) (resp *http.Response, sent bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	limit := time.AfterFunc(connectTimeout, func() {
		if !last {
			cancel(fmt.Errorf("no response in time: %w", context.DeadlineExceeded))
		}
	})
	defer limit.Stop()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		connected.Store(true)
		if limit.Stop() && method == http.MethodGet {
			limit.Reset(c.servers.responseTimeout)
		}
	}})
	if resp, err = c.open(ctx, method, path, body); err != nil {
		cancel(nil)
		_, answered := errors.AsType[*Refusal](err)
		return nil, answered || connected.Load(), err
	}
	resp.Body = cancelOnClose{resp.Body, cancel}
	return resp, true, nil
}

type cancelOnClose struct {
	io.ReadCloser
	cancel context.CancelCauseFunc
}

func (b cancelOnClose) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
