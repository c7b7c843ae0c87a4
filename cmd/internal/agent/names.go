package agent

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"kvnet/cmd/internal/agent/protocol"
	"kvnet/internal/jsonl"
	"kvnet/internal/pause"
	"kvnet/internal/pki"
)

const (
	// maxNames bounds a line of protocol.NamesPath. It holds about 400,000 records.
	maxNames = 64 << 20
	// namesTimeout ends a stream whose server has gone silent.
	namesTimeout = 2 * protocol.NamesKeepalive
)

// followNames keeps the local names current until ctx ends. It reports no failure: the leader answers meanwhile, and
// the request for the settings fails for the same reasons.
func (a *agent) followNames(ctx context.Context) {
	c := &client{servers: a.c.Servers}
	for delay := minRetryDelay; ; delay = min(2*delay, maxRetryDelay) {
		creds := a.credentials.Load()
		var addresses []string
		if creds != nil {
			addresses, _ = c.addresses(ctx)
		}
		for _, address := range addresses {
			started := time.Now()
			err := a.readNames(ctx, address, creds)
			a.resolver.SetStale()
			a.log.Debug("the stream of local names has ended", "server", address, "error", err)
			if time.Since(started) > maxRetryDelay {
				delay = minRetryDelay
			}
		}
		if creds == nil {
			delay = minRetryDelay
		}
		if !pause.For(ctx, delay) {
			return
		}
	}
}

// readNames follows one server until that fails.
func (a *agent) readNames(ctx context.Context, address string, creds *credentials) error {
	stream := jsonl.Stream{MaxLine: maxNames, Timeout: namesTimeout, Open: func(ctx context.Context) (io.ReadCloser, error) {
		resp, err := open(ctx, address, request{
			method: http.MethodGet, path: protocol.NamesPath, header: http.Header{},
			serverCA: pki.PinOf(creds.serverCA), certificate: &creds.Certificate,
		})
		if err != nil {
			return nil, err
		}
		if resp.StatusCode != http.StatusOK {
			resp.Body.Close()
			return nil, fmt.Errorf("the server responds with %s", resp.Status)
		}
		return resp.Body, nil
	}}
	first := true
	return jsonl.Follow(ctx, stream, func(names protocol.Names) (bool, error) {
		a.resolver.Update(names, first)
		first = false
		return false, nil
	})
}
