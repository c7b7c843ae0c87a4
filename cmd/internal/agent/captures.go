package agent

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"kvnet/cmd/internal/agent/duties/capture"
	"kvnet/internal/pki"
)

// serveCaptures keeps the capture port open at the node's management address until ctx ends.
func (a *agent) serveCaptures(ctx context.Context) {
	server := capture.NewServer(capture.Config{Database: a.database.remote(), Logger: a.log, Credentials: func() (*tls.Certificate, pki.Pin) {
		creds := a.credentials.Load()
		return &creds.Certificate, pki.PinOf(creds.serverCA)
	}})
	for ctx.Err() == nil {
		var err error
		if address := a.captureAddress(); address.IsValid() {
			if err = a.serveCapturesAt(ctx, server, address); err == nil {
				continue
			}
		}
		a.status.record(taskCapture, err)
		select {
		case <-ctx.Done():
		case <-a.captureChanged:
		case <-time.After(checkInterval):
		}
	}
}

// captureAddress is invalid while the host is not a node, or has no certificate.
func (a *agent) captureAddress() netip.AddrPort {
	settings := a.settings.Load()
	if settings == nil || a.credentials.Load() == nil {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(settings.ManagementIP.Unmap(), a.c.CapturePort)
}

// serveCapturesAt returns nil when ctx ends or the address changes.
func (a *agent) serveCapturesAt(ctx context.Context, server *capture.Server, address netip.AddrPort) error {
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", address.String())
	if err != nil {
		return fmt.Errorf("--capture-port: %w", err)
	}
	a.status.record(taskCapture, nil)
	a.log.Info("listening for captures", "address", address)
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		defer cancel()
		for a.captureAddress() == address {
			select {
			case <-ctx.Done():
				return
			case <-a.captureChanged:
			}
		}
	})
	return server.Serve(ctx, ln)
}
