package agents

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"
	"time"

	"kvnet/southbound/ovsdb"
)

const (
	// probeTimeout bounds the delay for a node without an agent whose firewall drops the agent's port.
	probeTimeout = 2 * time.Second
	// probeInterval is how often a node without an agent is checked for one.
	probeInterval = 5 * time.Second
)

// DialOVSDB connects to a node's database at the port that its agent opens, and accepts only
// that node's certificate. If that fails it connects to fallback, unless that is plaintext and
// plaintext is off. A session with fallback is closed when an agent appears, so that the caller
// dials again.
func (s *Service) DialOVSDB(ctx context.Context, node string, fallback ovsdb.Remote, cfg ovsdb.Config) (session *ovsdb.Session, hasAgent bool, err error) {
	session, hasAgent, err = s.dialOVSDB(ctx, node, fallback, cfg)
	if cause := s.failures.of(node); err != nil && cause != "" {
		err = errors.New(cause)
	}
	return session, hasAgent, err
}

func (s *Service) dialOVSDB(ctx context.Context, node string, fallback ovsdb.Remote, cfg ovsdb.Config) (session *ovsdb.Session, hasAgent bool, err error) {
	host, _, err := net.SplitHostPort(fallback.Address)
	if err != nil {
		return nil, false, err
	}
	remote := ovsdb.Remote{Method: "ssl", Address: net.JoinHostPort(host, strconv.Itoa(int(s.c.Settings.OVSDBPort)))}
	agentCfg := cfg
	agentCfg.TLS = func() *tls.Config { return s.nodeTLS(node) }
	if s.c.Settings.TLSOnly && fallback.Method != "ssl" {
		session, err = ovsdb.Dial(ctx, remote, agentCfg)
		return session, err == nil, err
	}
	probeCtx, cancel := context.WithTimeout(ctx, probeTimeout)
	session, agentErr := ovsdb.Dial(probeCtx, remote, agentCfg)
	cancel()
	if agentErr == nil {
		return session, true, nil
	}
	if session, err = ovsdb.Dial(ctx, fallback, cfg); err == nil {
		go closeWhenReachable(ctx, session, remote, agentCfg)
		return session, false, nil
	}
	switch {
	case errors.Is(agentErr, syscall.ECONNREFUSED):
		return nil, false, err
	case errors.Is(agentErr, context.DeadlineExceeded) && errors.Is(err, syscall.ECONNREFUSED):
		// The host is up and may only be slow.
		session, err = ovsdb.Dial(ctx, remote, agentCfg)
		return session, err == nil, err
	}
	return nil, false, agentErr
}

// closeWhenReachable closes a session once remote answers. It ends with the session.
func closeWhenReachable(ctx context.Context, session *ovsdb.Session, remote ovsdb.Remote, cfg ovsdb.Config) {
	for {
		select {
		case <-session.Done():
			return
		case <-time.After(probeInterval):
		}
		if probe, err := ovsdb.Dial(ctx, remote, cfg); err == nil {
			probe.Close()
			session.CloseFor(errors.New("its agent has enabled TLS"))
			return
		}
	}
}

// nodeTLS accepts only the certificate of one node.
func (s *Service) nodeTLS(node string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{s.certificate},
		InsecureSkipVerify: true, // node names need not be DNS names; VerifyConnection checks them
		VerifyConnection: func(state tls.ConnectionState) error {
			id, err := s.c.Authority.VerifyNode(state.PeerCertificates[0], time.Now())
			if err == nil && id.Node != node {
				err = fmt.Errorf("its certificate is for node %s, not for %s", id.Node, node)
			}
			return err
		},
	}
}
