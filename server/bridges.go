package server

import (
	"context"
	"time"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/northbound/kubernetes"
	"kvnet/southbound/hosts"
	"kvnet/southbound/reconcile"
)

// makeBridges makes the bridges of all nodes under a term, until ctx ends. It does nothing
// if others make them.
func (s *server) makeBridges(ctx context.Context, t store.Term, watcher *kubernetes.Watcher, engine *reconcile.Engine) error {
	if !s.c.ManageBridges {
		return nil
	}
	id, err := s.node.Store().FirstClusterID(ctx)
	for err != nil {
		s.log.Warn("cannot read the cluster id, so no bridges are created yet; retrying", "error", err)
		if !pause.For(ctx, time.Second) {
			return nil
		}
		id, err = s.node.Store().FirstClusterID(ctx)
	}
	return hosts.New(hosts.Config{
		DB: s.db, Cluster: id, Generation: t.Generation(), Port: s.c.OVSDBPort, TLS: s.ovsdbTLS,
		Dial: s.ovsdbDialer, Controllers: s.controllers, DatapathType: s.c.DatapathType, TunnelPorts: s.c.TunnelPorts, Logger: s.log,
		MACOf: watcher.MACOf, RefusalOf: watcher.RefusalOf, IPOf: newPodResponder(s.db, engine, watcher.IPOf).respond, Adopted: s.ownsHost,
		Progress: &s.progress, HeadStart: s.headStart(),
	}).Run(ctx)
}
