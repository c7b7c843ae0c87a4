package server

import (
	"net/http"
	"net/http/httputil"
	"net/url"
)

// Proxy forwards requests to the server's REST port, for a browser in another network namespace.
func (s *Server) Proxy() http.Handler {
	return &httputil.ReverseProxy{
		Transport: s.client.Transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: s.REST})
			r.Out.Host = r.In.Host // the server compares it with the browser's Origin
		},
		// Not logged: browsers cancel requests, and tests stop servers.
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	}
}
