package agent

import (
	"context"
	"net/http"
	"time"

	"kvnet/cmd/internal/agentapi"
	"kvnet/internal/pause"
	"kvnet/internal/pki"
)

// sendFailures tells all servers why OVSDB is closed, for as long as it is, until ctx ends.
func (a *agent) sendFailures(ctx context.Context) {
	c := &client{servers: a.c.Servers}
	for delay := time.Second; pause.For(ctx, delay); {
		failure, creds := a.status.ovsdbFailure(), a.credentials.Load()
		if delay = time.Second; failure == nil || creds == nil {
			continue
		}
		delay = agentapi.FailureInterval
		addresses, _ := c.addresses(ctx) // followServers reports servers that can't be reached
		for _, address := range addresses {
			_, err := send(ctx, address, request{
				method: http.MethodPut, path: agentapi.FailurePath, header: http.Header{}, body: []byte(failure.Error()),
				serverCA: pki.PinOf(creds.serverCA), certificate: &creds.Certificate,
			})
			if err != nil {
				a.log.Debug("can't report a failure", "server", address, "error", err)
			}
		}
	}
}
