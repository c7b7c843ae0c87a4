package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/server"
	"kvnet/model"
)

const (
	clients       = 8
	postsOfClient = 250 // in a round
	postRounds    = 3
)

// network is a body that creates a FLAT network.
func network(id, subnet string) map[string]any {
	return testbed.Network{ID: id, CIDR: subnet + ".0/24"}.Body()
}

var lastSegment atomic.Uint32

// tenantNetwork is a body that creates a VXLAN network with a new segment id. Sites have thousands of those, but few FLAT ones.
func tenantNetwork(id string) map[string]any {
	return testbed.Network{ID: id, CIDR: "192.168.10.0/24", Type: model.NetworkVXLAN, Segment: lastSegment.Add(1)}.Body()
}

// together runs work by all clients at the same time and collects their times.
func together(work func(client, n int) error) (all times, err error) {
	var wg sync.WaitGroup
	results, errs := make([]times, clients), make([]error, clients)
	for c := range clients {
		wg.Go(func() {
			for n := range postsOfClient {
				began := time.Now()
				if errs[c] = work(c, n); errs[c] != nil {
					return
				}
				results[c] = append(results[c], time.Since(began))
			}
		})
	}
	wg.Wait()
	for _, r := range results {
		all = append(all, r...)
	}
	return all, errors.Join(errs...)
}

// measurePosts creates networks by REST and values of the same size in the bare
// engine, with as many clients, in turn.
func (b *Bench) measurePosts(ctx context.Context) (f figure, err error) {
	s, dir, stop, err := b.startServer(ctx, "")
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	engine, err := startBare(ctx, filepath.Join(dir, "bare"))
	if err != nil {
		return f, err
	}
	defer engine.close()
	keepAlive := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}, Timeout: 15 * time.Second}
	defer keepAlive.CloseIdleConnections()

	var posts, writes times
	for round := range postRounds {
		id := func(c, n int) string { return fmt.Sprintf("net-%d-%d-%d", round, c, n) }
		w, err := together(func(c, n int) error {
			value, err := json.Marshal(tenantNetwork(id(c, n)))
			if err != nil {
				return err
			}
			return engine.create(ctx, "/network/"+id(c, n), string(value))
		})
		if err != nil {
			return f, err
		}
		p, err := together(func(c, n int) error {
			return create(ctx, keepAlive, s.REST, "network", tenantNetwork(id(c, n)))
		})
		if err != nil {
			return f, err
		}
		writes, posts = append(writes, w...), append(posts, p...)
	}
	flat, tunnel, err := postAmongFlat(ctx, keepAlive, s.REST)
	if err != nil {
		return f, err
	}
	return figure{part: "c", ratio: fmt.Sprintf("POST p50 is %.1f times that of a bare create-if-absent transaction, %d clients each", over(posts.median(), writes.median()), clients),
		details: []string{
			"POST of a network, until the answer: " + posts.percentiles(),
			"bare transaction with a value of that size, in process: " + writes.percentiles(),
			fmt.Sprintf("among %d FLAT networks, POST p50 of another is %.1f times that of a VXLAN network", len(posts), over(flat.median(), tunnel.median())),
			"POST of a FLAT network: " + flat.percentiles(),
			"POST of a VXLAN network: " + tunnel.percentiles(),
		}}, nil
}

// postAmongFlat creates FLAT networks, half of them with one prefix. Then a single client times further ones and
// VXLAN networks in turn, so that both meet the same load and neither waits for the other.
func postAmongFlat(ctx context.Context, client *http.Client, address string) (flat, tunnel times, err error) {
	var last atomic.Uint32
	postFlat := func(int, int) error {
		i, subnet := last.Add(1), "192.168.10"
		if i%2 == 0 {
			subnet = fmt.Sprintf("10.%d.%d", i>>8, i&0xff)
		}
		return create(ctx, client, address, "network", network(fmt.Sprint("flat-", i), subnet))
	}
	for range postRounds {
		if _, err := together(postFlat); err != nil {
			return nil, nil, err
		}
	}
	for n := range postsOfClient {
		began := time.Now()
		if err := postFlat(0, n); err != nil {
			return nil, nil, err
		}
		between := time.Now()
		if err := create(ctx, client, address, "network", tenantNetwork(fmt.Sprint("tunnel-", n))); err != nil {
			return nil, nil, err
		}
		flat, tunnel = append(flat, between.Sub(began)), append(tunnel, time.Since(between))
	}
	return flat, tunnel, nil
}

// create creates an object by REST, over connections that are kept.
func create(ctx context.Context, client *http.Client, address, kind string, body any) error {
	encoded, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("encode a %s: %w", kind, err)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+server.NetworkingPath+"/"+kind, bytes.NewReader(encoded))
	if err != nil {
		return fmt.Errorf("make a request: %w", err)
	}
	r.SetBasicAuth("onos", "rocks")
	r.Header.Set("Content-Type", "application/json")
	response, err := client.Do(r)
	if err != nil {
		return fmt.Errorf("POST a %s: %w", kind, err)
	}
	answer, err := io.ReadAll(response.Body)
	if err = errors.Join(err, response.Body.Close()); err != nil {
		return fmt.Errorf("read the answer to POST: %w", err)
	}
	if response.StatusCode != http.StatusCreated {
		return fmt.Errorf("POST a %s: %s %s", kind, response.Status, bytes.TrimSpace(answer))
	}
	return nil
}
