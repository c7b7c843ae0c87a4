package agents

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"kvnet/agentapi"
	"kvnet/agentapi/kube"
	"kvnet/agentapi/pki"
	"kvnet/internal/hostport"
	"kvnet/model"
	"kvnet/model/state"
)

// Values of the label result.
const (
	resultIssued  = "issued"
	resultRefused = "refused"
	resultFailed  = "failed"
)

const maxRequestSize = 8 << 10

func (s *Service) serveCertificate(w http.ResponseWriter, r *http.Request) {
	certificate, refusal := s.issue(w, r)
	if refusal != nil {
		result := resultRefused
		if refusal.status >= http.StatusInternalServerError {
			result = resultFailed
		}
		s.requests.WithLabelValues(result).Inc()
		if s.refusalLog.Allow() {
			s.c.Logger.Warn("no certificate issued to an agent", "address", r.RemoteAddr, "reason", refusal.Error())
		}
		refusal.write(w)
		return
	}
	s.requests.WithLabelValues(resultIssued).Inc()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(agentapi.CertificateResponse{Certificate: certificate}) // the agent retries
}

func (s *Service) issue(w http.ResponseWriter, r *http.Request) ([]byte, *statusError) {
	var request agentapi.CertificateRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequestSize)).Decode(&request); err != nil {
		return nil, &statusError{http.StatusBadRequest, fmt.Errorf("request body: %w", err)}
	}
	id, refusal := s.authenticate(r)
	if refusal != nil {
		return nil, refusal
	}
	certificate, err := s.c.Authority.IssueNode(request.CSR, id, time.Now(), s.c.CertLifetime)
	if err != nil {
		return nil, &statusError{http.StatusBadRequest, err}
	}
	s.c.Logger.Info("certificate issued to an agent", "node", id.Node, "address", r.RemoteAddr)
	return certificate, nil
}

// authenticate returns the identity that a request's credentials prove.
func (s *Service) authenticate(r *http.Request) (pki.Identity, *statusError) {
	token, hasToken := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	switch {
	case pki.IsJoinToken(token):
		return s.authenticateJoinToken(token)
	case hasToken:
		return s.authenticateServiceAccount(r, token)
	case len(r.TLS.PeerCertificates) == 0:
		return pki.Identity{}, forbidden(errors.New("the request has neither a token nor a certificate"))
	}
	// Expiry is ignored, so that a host that was off for long comes back by itself.
	cert := r.TLS.PeerCertificates[0]
	id, err := s.c.Authority.VerifyNode(cert, cert.NotAfter)
	snap := s.c.DB.Snapshot()
	switch {
	case err != nil:
		return id, forbidden(err)
	case id.Created == 0:
		return id, forbidden(errors.New("a certificate that was issued for a service account token is renewed only with such a token"))
	case !snap.Complete():
		return id, errNotLoaded
	}
	if n := snap.Node(id.Node); n != nil && n.Created != id.Created && s.wasAdopted(r, snap, n) {
		id.Created = n.Created
	}
	return id, checkNodeObject(snap, id)
}

// wasAdopted reports whether a request comes from a node's host that has enrolled with a former store, and
// that this one has adopted. Its certificate cannot be for a node that this store has deleted.
func (s *Service) wasAdopted(r *http.Request, snap state.Snapshot, n *model.Node) bool {
	client, err := netip.ParseAddrPort(r.RemoteAddr)
	sw := snap.Switch(n.IntegrationDPID())
	if err != nil || client.Addr().Unmap() != n.ManagementIP.Unmap() || sw == nil || !sw.Connected || sw.Foreign {
		return false
	}
	created, err := s.c.StoreCreated(r.Context())
	return err == nil && pki.IssueTime(r.TLS.PeerCertificates[0]).Before(created)
}

func (s *Service) authenticateJoinToken(token string) (pki.Identity, *statusError) {
	name, err := s.c.Authority.VerifyJoinToken(token, time.Now())
	if err != nil {
		return pki.Identity{}, forbidden(err)
	}
	snap := s.c.DB.Snapshot()
	if !snap.Complete() {
		return pki.Identity{}, errNotLoaded
	}
	node := snap.Node(name)
	if node == nil {
		return pki.Identity{}, forbidden(fmt.Errorf("node %s does not exist yet", name))
	}
	return pki.Identity{Node: name, Created: node.Created}, nil
}

// limitKey returns the key under which a client's token reviews are limited. Nodes often share an IPv6 /64, so each
// of their addresses counts by itself, and no neighbour can keep them from enrolling.
func (s *Service) limitKey(remoteAddr string) string {
	if client, err := netip.ParseAddrPort(remoteAddr); err == nil && client.Addr().Is6() {
		for n := range s.c.DB.Snapshot().Nodes() {
			if client.Addr() == n.ManagementIP || client.Addr() == n.DataIP {
				return client.Addr().String()
			}
		}
	}
	return hostport.Client(remoteAddr)
}

func (s *Service) authenticateServiceAccount(r *http.Request, token string) (pki.Identity, *statusError) {
	k := s.c.Kubernetes
	if k == nil {
		return pki.Identity{}, forbidden(errors.New("the server accepts only join tokens: it has no --agent-service-account"))
	}
	// Anyone can send a token, so one client must not use up the server's quota at the API.
	client := s.limitKey(r.RemoteAddr)
	if _, busy := s.reviewing.LoadOrStore(client, struct{}{}); busy {
		return pki.Identity{}, &statusError{http.StatusTooManyRequests, errors.New("another token from this address is being reviewed")}
	}
	defer s.reviewing.Delete(client)
	node, err := k.Client.NodeOfToken(r.Context(), token, k.Account)
	switch {
	case errors.Is(err, kube.ErrRejected):
		return pki.Identity{}, forbidden(err)
	case err != nil:
		return pki.Identity{}, &statusError{http.StatusServiceUnavailable, err}
	}
	return pki.Identity{Node: node}, nil
}
