package agent

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"kvnet/cmd/internal/agent/duties/connections"
	"kvnet/cmd/internal/agentapi"
	"kvnet/internal/connlog"
	"kvnet/internal/pause"
	"kvnet/internal/pki"
)

const (
	// connectionsInterval is the shortest time between two reports of recent connections.
	connectionsInterval = 3 * time.Second
	// allConnectionsInterval is how often they are all sent again, for a server that has restarted or missed some.
	allConnectionsInterval = 30 * time.Second
	connectionsTimeout     = 10 * time.Second
)

func (a *agent) newConnectionLog() *connections.Log {
	return connections.New(connections.Config{
		RunDir: a.c.OVSRunDir, Output: a.c.ConnectionLog, NameOf: a.resolver.NameOf, Written: a.metrics.logLines, Lost: a.metrics.lostLines,
		ReportBridges: func(err error) { a.status.record(taskLog, err) },
		ReportOutput:  func(err error) { a.status.record(taskLogOutput, err) },
	})
}

// reportConnections sends the ports' recent connections to all servers, until ctx ends.
func (a *agent) reportConnections(ctx context.Context) {
	c := &client{servers: a.c.Servers}
	recent := a.connections.Recent
	repeat := time.NewTicker(allConnectionsInterval)
	defer repeat.Stop()
	for {
		var ports []connlog.PortID
		select {
		case <-ctx.Done():
			return
		case <-recent.Changed():
			ports = recent.TakeChanged()
		case <-repeat.C:
			ports = slices.Collect(maps.Keys(recent.All()))
		}
		creds := a.credentials.Load()
		if len(ports) == 0 || creds == nil {
			continue
		}
		var report []agentapi.PortConnections
		for _, id := range ports {
			report = append(report, agentapi.PortConnections{PortID: id, Connections: recent.Of(id)})
		}
		addresses, _ := c.addresses(ctx) // followServers reports servers that can't be reached
		var wg sync.WaitGroup
		for _, address := range addresses {
			wg.Go(func() {
				if err := sendConnections(ctx, address, creds, report); err != nil {
					a.log.Debug("can't report recent connections", "server", address, "error", err)
				}
			})
		}
		wg.Wait()
		pause.For(ctx, connectionsInterval)
	}
}

func sendConnections(ctx context.Context, address string, creds *credentials, report []agentapi.PortConnections) error {
	ctx, cancel := context.WithTimeout(ctx, connectionsTimeout)
	defer cancel()
	for part := range slices.Chunk(report, agentapi.MaxReportedPorts) {
		body, err := json.Marshal(part)
		if err != nil {
			return err
		}
		_, err = send(ctx, address, request{
			method: http.MethodPost, path: agentapi.ConnectionsPath, header: http.Header{}, body: body,
			serverCA: pki.PinOf(creds.serverCA), certificate: &creds.Certificate,
		})
		if err != nil {
			return err
		}
	}
	return nil
}
