package migration

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"kvnet/agent/feed"
	"kvnet/agentapi"
	"kvnet/internal/pause"
)

const (
	// downloadBudget bounds the bytes of the snapshots that are being read, or wait for the worker.
	downloadBudget = 3 * agentapi.MaxSnapshot
	// transferTimeout is for sending or reading one snapshot.
	transferTimeout = 10 * time.Second
	// resolveInterval is how soon a server is found at a new address.
	resolveInterval = 2 * time.Second
	// The first retry is early, because a server that lags refuses a new move for a moment.
	minRetryDelay = 50 * time.Millisecond
	maxRetryDelay = time.Second
)

// relay exchanges snapshots with each server separately, so that one which hangs delays nothing.
type relay struct {
	client    *feed.Client
	log       *slog.Logger
	downloads *semaphore.Weighted
	running   sync.WaitGroup
}

func snapshotPath(id string, number uint64) string {
	return fmt.Sprintf("%s%s?%s=%d", agentapi.MovesPath, id, agentapi.SnapshotNumber, number)
}

func snapshotRequest(id string, number uint64, data []byte) feed.Request {
	return feed.Request{Method: http.MethodPut, Path: snapshotPath(id, number), Body: data}
}

func resultRequest(id string, result agentapi.CopyResult) feed.Request {
	body, _ := json.Marshal(result) // it has only numbers
	return feed.Request{Method: http.MethodPut, Path: agentapi.MovesPath + id + agentapi.CopyResultSuffix, Body: body}
}

// startSending delivers the requests of an outbox until ctx ends.
func (r *relay) startSending(ctx context.Context, o *outbox) {
	r.startForEachServer(ctx, func(ctx context.Context, address string) error {
		request, replaced := o.get()
		if request != nil {
			if err := r.send(ctx, address, *request); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
		case <-replaced:
		}
		return nil
	})
}

func (r *relay) send(ctx context.Context, address string, request feed.Request) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	response, err := r.client.Open(ctx, address, request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the server responds with %s", response.Status)
	}
	return nil
}

// startReceiving fills an inbox until ctx ends.
func (r *relay) startReceiving(ctx context.Context, id string, i *inbox) {
	r.startForEachServer(ctx, func(ctx context.Context, address string) error { return r.receive(ctx, address, id, i) })
}

func (r *relay) receive(ctx context.Context, address, id string, i *inbox) error {
	ctx, cancel := context.WithTimeout(ctx, agentapi.MaxWait+transferTimeout)
	defer cancel()
	response, err := r.client.Open(ctx, address, feed.Request{Method: http.MethodGet, Path: snapshotPath(id, i.newest())})
	if err != nil {
		return err
	}
	defer response.Body.Close()
	size := response.ContentLength
	number, err := strconv.ParseUint(response.Header.Get(agentapi.SnapshotNumberHeader), 10, 64)
	switch {
	case response.StatusCode == http.StatusNotModified:
		return nil
	case response.StatusCode != http.StatusOK || err != nil || size < 0 || size > agentapi.MaxSnapshot:
		return fmt.Errorf("the server responds with %s and no snapshot", response.Status)
	case number <= i.newest(): // another server was quicker
		return nil
	}
	defer time.AfterFunc(transferTimeout, cancel).Stop()
	if err := r.downloads.Acquire(ctx, size); err != nil {
		return err
	}
	d := &download{number: number, release: func() { r.downloads.Release(size) }}
	data := make([]byte, size)
	if _, err := io.ReadFull(response.Body, data); err != nil {
		d.release()
		return err
	}
	d.snapshot, d.err = parseSnapshot(data)
	i.put(d)
	return nil
}

// exchange is one round of requests to a server.
type exchange func(ctx context.Context, address string) error

// startForEachServer repeats an exchange with every server until ctx ends. A drain also moves the servers' pods.
func (r *relay) startForEachServer(ctx context.Context, f exchange) {
	r.running.Go(func() {
		stops := map[string]context.CancelFunc{}
		for ctx.Err() == nil {
			addresses, err := r.client.Addresses(ctx)
			for address, stop := range stops {
				if err == nil && !slices.Contains(addresses, address) {
					stop()
					delete(stops, address)
				}
			}
			for _, address := range addresses {
				if stops[address] == nil {
					ctx, stop := context.WithCancel(ctx)
					stops[address] = stop
					r.running.Go(func() { r.repeat(ctx, address, f) })
				}
			}
			pause.For(ctx, resolveInterval)
		}
	})
}

// repeat reports no failure: one server is enough, and the servers warn of a copy without a result.
func (r *relay) repeat(ctx context.Context, address string, f exchange) {
	for delay := minRetryDelay; ctx.Err() == nil; {
		err := f(ctx, address)
		if err == nil {
			delay = minRetryDelay
			continue
		}
		r.log.Debug("can't exchange conntrack entries", "server", address, "error", err)
		pause.For(ctx, delay)
		delay = min(2*delay, maxRetryDelay)
	}
}
