package client

import (
	"fmt"
	"net/http"
)

const maxRedirects = 10

// send sends a request with the settings of http.DefaultClient, and follows only redirects that keep
// its method. After 301, 302 or 303 net/http repeats a write as a GET, whose success would hide that
// nothing was written.
func send(req *http.Request, sameOrigin bool) (*http.Response, error) {
	c := *http.DefaultClient
	policy := c.CheckRedirect
	c.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		next.Header.Del("Referer") // with it, the server takes a write for a browser's cross-origin request
		switch {
		case next.Method != req.Method, sameOrigin && (next.URL.Scheme != req.URL.Scheme || next.URL.Host != req.URL.Host):
			return http.ErrUseLastResponse
		case policy != nil:
			return policy(next, via)
		case len(via) >= maxRedirects:
			return fmt.Errorf("stopped after %d redirects", maxRedirects)
		}
		return nil
	}
	return c.Do(req)
}
