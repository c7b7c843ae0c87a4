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
}

// WithServers returns a client that uses the first of several servers that answers, and stays with it.
// A GET moves on after any failure or a 503. Other requests move on only if they were not sent, since
// they may have taken effect.
func (c Client) WithServers(urls ...string) Client {
	c.URL, c.servers = urls[0], nil
	if len(urls) > 1 {
		c.servers = &servers{urls: urls}
	}
	return c
}

func (c Client) failOver(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	urls, first := c.servers.urls, int(c.servers.current.Load())
	var errs []error
	for i := range urls {
		at := (first + i) % len(urls)
		c.URL = urls[at]
		resp, sent, err := c.attempt(ctx, method, path, body, i == len(urls)-1)
		refusal, answered := errors.AsType[*Refusal](err)
		if err == nil || answered && refusal.Status < http.StatusBadGateway || ctx.Err() != nil {
			c.servers.current.Store(int32(at))
			return resp, err
		}
		if errs = append(errs, err); sent && method != http.MethodGet {
			c.servers.current.Store(int32((at + 1) % len(urls)))
			break
		}
	}
	return nil, errors.Join(errs...)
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
			limit.Reset(responseTimeout)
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
