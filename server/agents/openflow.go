package agents

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvnet/agentapi/pki"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/openflow"
)

// OpenFlowTLS returns the TLS settings of the OpenFlow listener for nodes with an agent.
func (s *Service) OpenFlowTLS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{s.certificate},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: s.c.Authority.NodeCAs(), SessionTicketsDisabled: true,
		// Switches connect to every server. So the Authority of a new leader already knows the certificates of all hosts.
		VerifyConnection: func(state tls.ConnectionState) error {
			_, err := s.c.Authority.VerifyNode(state.PeerCertificates[0], time.Now())
			return err
		},
	}
}

// AuthorizeSwitch returns an error unless a datapath id belongs to the node of a verified certificate.
func (s *Service) AuthorizeSwitch(cert *x509.Certificate, d model.DPID) error {
	node := pki.IdentityOf(cert).Node
	// A node that was renamed keeps its bridges while its agent enrols again.
	if snap := s.c.DB.Snapshot(); snap.Complete() && snap.Node(node) == nil && snap.NodeByBridge(d) == nil {
		return fmt.Errorf("the certificate is for node %s: %w", node, openflow.ErrUnknownNode)
	}
	if !s.OwnsSwitch(node, d) {
		return fmt.Errorf("the certificate is for node %s, which has no bridge with this datapath id", node)
	}
	return nil
}

// OwnsSwitch reports whether a datapath id is that of one of a node's bridges.
func (s *Service) OwnsSwitch(node string, d model.DPID) bool {
	snap := s.c.DB.Snapshot()
	if owner := snap.NodeByBridge(d); owner != nil {
		return owner.Hostname == node
	}
	if snap.Node(node) == nil {
		return false
	}
	_, found := slices.BinarySearch(s.tenants.of(snap, node), d)
	return found
}

// tenantBridges caches the datapath ids of each node's per-network bridges. They are hashes,
// so finding one means computing all.
type tenantBridges struct {
	mu      sync.Mutex
	version uint64 // of the networks
	byNode  map[string][]model.DPID
}

// of returns the sorted ids of a node.
func (t *tenantBridges) of(snap state.Snapshot, node string) []model.DPID {
	t.mu.Lock()
	defer t.mu.Unlock()
	if version := snap.Version(model.KindNetwork); t.byNode == nil || version != t.version {
		t.version, t.byNode = version, map[string][]model.DPID{}
	}
	ids, cached := t.byNode[node]
	if !cached {
		for n := range snap.Networks() {
			if segment, ok := n.Segment(); ok && n.Type.IsTunnel() {
				ids = append(ids, model.TenantDPID(node, segment))
			}
		}
		slices.Sort(ids)
		t.byNode[node] = ids
	}
	return ids
}
