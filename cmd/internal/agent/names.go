package agent

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"kvnet/cmd/internal/agent/protocol"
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
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(namesTimeout, cancel)
	defer silence.Stop()
	resp, err := open(ctx, address, request{
		method: http.MethodGet, path: protocol.NamesPath, header: http.Header{},
		serverCA: pki.PinOf(creds.serverCA), certificate: &creds.Certificate,
	})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the server responds with %s", resp.Status)
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxNames)
	for first := true; lines.Scan(); first = false {
		silence.Reset(namesTimeout)
		var names protocol.Names
		if err := json.Unmarshal(lines.Bytes(), &names); err != nil {
			return fmt.Errorf("the server's response: %w", err)
		}
		a.resolver.Update(names, first)
	}
	return cmp.Or(lines.Err(), io.EOF)
}
