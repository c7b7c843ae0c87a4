package agent

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"kvnet/cmd/internal/agentapi"
	"kvnet/internal/connlog"
	"kvnet/internal/jsonl"
	"kvnet/internal/pause"
	"kvnet/internal/pki"
)

const (
	// maxNames bounds a line of agentapi.NamesPath. It holds about 400,000 records.
	maxNames = 64 << 20
	// namesTimeout ends a stream whose server has gone silent.
	namesTimeout = 2 * agentapi.NamesKeepalive
	// storeNamesInterval is the shortest time between two writes of all names.
	storeNamesInterval = 2 * time.Second
)

// loadNames restores the names of the last run. Without them, the network's DNS servers would deny local names until a
// server runs, and guests would cache that.
func (a *agent) loadNames() {
	var names agentapi.Names
	if err := a.state.readJSON(namesFile, &names); err != nil {
		a.log.Warn("the stored DNS names are unusable", "error", err)
		return
	}
	a.updateNames(names, true)
	a.resolver.SetStale()
}

// updateNames takes in a line of a server's stream.
func (a *agent) updateNames(names agentapi.Names, first bool) {
	a.resolver.Update(names, first)
	if names.Log != nil {
		a.connections.Update(*names.Log)
	} else if first {
		a.connections.Update(connlog.Sources{})
	}
}

// allNames returns the sum of all lines.
func (a *agent) allNames() agentapi.Names {
	names := a.resolver.Names()
	if sources := a.connections.Sources(); len(sources.Ports) > 0 {
		names.Log = &sources
	}
	return names
}

// storeNames writes the names after each change, until ctx ends.
func (a *agent) storeNames(ctx context.Context) {
	store := func() {
		err := a.state.writeJSON(namesFile, a.allNames())
		a.status.record(taskNames, err)
		if err != nil {
			pause.Wake(a.namesChanged)
		}
	}
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-a.namesChanged:
			store()
			pause.For(ctx, storeNamesInterval)
		}
	}
	if len(a.namesChanged) > 0 {
		store()
	}
}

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
			method: http.MethodGet, path: agentapi.NamesPath, header: http.Header{},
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
	var bridges []string
	return jsonl.Follow(ctx, stream, func(names agentapi.Names) (bool, error) {
		a.updateNames(names, first)
		if first || names.Log != nil || len(names.Zones)+len(names.Records) > 0 || !slices.Equal(names.Bridges, bridges) {
			pause.Wake(a.namesChanged)
		}
		first = false
		bridges = names.Bridges
		return false, nil
	})
}
