// Package agents is the server's side of agents: it issues their certificates, serves their
// settings, and checks a node's identity on OpenFlow and OVSDB connections. Every server runs
// it, whether it leads or not.
package agents

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"kvnet/agentapi"
	"kvnet/agentapi/kube"
	"kvnet/agentapi/pki"
	"kvnet/handlers/dns"
	"kvnet/internal/pause"
	"kvnet/model/connlog"
	"kvnet/model/state"
	"kvnet/server/agents/moves"
	"kvnet/server/agents/tracker"
	"kvnet/southbound/bridges"
)

// Config configures a Service.
type Config struct {
	DB           *state.DB
	Authority    *pki.Authority
	CertLifetime time.Duration
	// StoreCreated returns when the store was first created.
	StoreCreated func(context.Context) (time.Time, error)
	// CatchUp waits until DB has all that a quorum has stored, or says within a few seconds why it cannot.
	CatchUp func(context.Context) error
	// CheckCorrected fails while DB is a backup that Kubernetes has yet to correct, or lacks an object that the server cannot read.
	CheckCorrected func(context.Context) error
	// Settings holds the ports that flags set. The service adds what comes from DB.
	Settings agentapi.Settings
	// TunnelPorts are those that flags set.
	TunnelPorts bridges.UDPPorts
	// Connections gets what agents report.
	Connections *connlog.Recent
	// Kubernetes is nil if only join tokens are accepted.
	Kubernetes *Kubernetes
	Logger     *slog.Logger
	Registry   prometheus.Registerer
}

// Kubernetes says which pods are agents, and where they read the CA.
type Kubernetes struct {
	Client  *kube.Client
	Account kube.ServiceAccount
	// ConfigMap is in the account's namespace.
	ConfigMap string
}

// Service serves agents.
type Service struct {
	c           Config
	certificate tls.Certificate
	requests    *prometheus.CounterVec
	// refusalLog keeps unauthenticated clients from flooding the log.
	refusalLog *rate.Limiter
	// reviewing has the keys of the clients for which a token review is in progress.
	reviewing sync.Map
	shared    *tracker.Tracker[hashedSettings]
	nodes     *tracker.Tracker[nodeSettings]
	corrected bool // the settings are no longer provisional; it belongs to watchState
	names     *dns.Feed
	tenants   tenantBridges
	failures  failures
	moves     *moves.Tracker
}

// New returns a Service with a new server certificate.
func New(c Config) (*Service, error) {
	certificate, err := c.Authority.IssueServer()
	if err != nil {
		return nil, fmt.Errorf("issue the server's certificate: %w", err)
	}
	s := &Service{
		c: c, certificate: certificate, names: dns.NewFeed(c.DB).WithLog(), moves: moves.New(c.DB), refusalLog: rate.NewLimiter(1, 20),
		nodes: tracker.New(nodeSettingsOf),
		requests: promauto.With(c.Registry).NewCounterVec(prometheus.CounterOpts{
			Name: "kvnet_agent_requests_total", Help: "Certificate requests of agents, by result: issued, refused or failed.",
		}, []string{"result"}),
	}
	s.shared = tracker.New(func(db state.View, _ string) (hashedSettings, bool) { return hashed(s.sharedOf(db)), true })
	for _, result := range []string{resultIssued, resultRefused, resultFailed} {
		s.requests.WithLabelValues(result)
	}
	return s, nil
}

// Serve answers agents on ln until ctx ends.
func (s *Service) Serve(ctx context.Context, ln net.Listener) error {
	g, ctx := errgroup.WithContext(ctx)
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+agentapi.CertificatePath, s.serveCertificate)
	mux.HandleFunc("GET "+agentapi.SettingsPath, s.serveSettings)
	mux.HandleFunc("GET "+agentapi.NamesPath, s.serveNames)
	mux.HandleFunc("PUT "+agentapi.FailurePath, s.serveFailure)
	mux.HandleFunc("POST "+agentapi.ConnectionsPath, s.serveConnections)
	const move = agentapi.MovesPath + "{id}"
	mux.HandleFunc("PUT "+move, s.forReporter(s.moves.PutSnapshot))
	mux.HandleFunc("GET "+move, s.forReporter(s.moves.GetSnapshot))
	mux.HandleFunc("PUT "+move+agentapi.CopyResultSuffix, s.forReporter(s.moves.PutResult))
	server := &http.Server{
		Handler: mux, BaseContext: func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: 2 * agentapi.MaxWait, WriteTimeout: 2 * agentapi.MaxWait,
		MaxHeaderBytes: 16 << 10, ErrorLog: slog.NewLogLogger(s.c.Logger.Handler(), slog.LevelDebug),
	}
	g.Go(func() error {
		err := server.Serve(tls.NewListener(ln, &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{s.certificate},
			// The handlers verify it: an expired certificate may still be renewed.
			ClientAuth: tls.RequestClientCert, SessionTicketsDisabled: true,
		}))
		if errors.Is(err, http.ErrServerClosed) {
			return nil
		}
		return fmt.Errorf("serve agents: %w", err)
	})
	g.Go(func() error {
		s.watchState(ctx)
		return server.Close()
	})
	g.Go(func() error { return s.names.Run(ctx) })
	g.Go(func() error {
		s.moves.Run(ctx)
		return nil
	})
	if s.c.Kubernetes != nil {
		g.Go(func() error {
			s.publishCA(ctx)
			return nil
		})
	}
	return g.Wait()
}

// publishCA keeps the server CA in the ConfigMap until ctx ends.
func (s *Service) publishCA(ctx context.Context) {
	k := s.c.Kubernetes
	for failing := false; ; {
		err := k.Client.PublishCA(ctx, k.Account.Namespace, k.ConfigMap, s.c.Authority.ServerCA())
		interval := 30 * time.Second
		if err != nil {
			interval = 2 * time.Second
			if !failing && ctx.Err() == nil {
				s.c.Logger.Warn("new agents can't verify the servers; retrying", "error", err)
			}
		}
		failing = err != nil
		if !pause.For(ctx, interval) {
			return
		}
	}
}

// statusError is an error with its HTTP status.
type statusError struct {
	status int
	error
}

func (e *statusError) write(w http.ResponseWriter) { http.Error(w, e.Error(), e.status) }

func forbidden(err error) *statusError { return &statusError{http.StatusForbidden, err} }

var errNotLoaded = &statusError{http.StatusServiceUnavailable, errors.New("the server has not loaded its state yet")}

// checkCurrent refuses to serve a state that may be outdated. The agent then asks another server, or keeps what it has.
func (s *Service) checkCurrent(ctx context.Context) *statusError {
	if s.sharedSettings() == nil {
		return errNotLoaded
	}
	if err := s.c.CatchUp(ctx); err != nil {
		return &statusError{http.StatusServiceUnavailable, fmt.Errorf("the server's state may be outdated: %w", err)}
	}
	return nil
}

// verifyClient returns the identity in a request's certificate, which must not have expired.
func (s *Service) verifyClient(r *http.Request) (pki.Identity, *statusError) {
	if len(r.TLS.PeerCertificates) == 0 {
		return pki.Identity{}, forbidden(errors.New("the request has no certificate"))
	}
	id, err := s.c.Authority.VerifyNode(r.TLS.PeerCertificates[0], time.Now())
	if err != nil {
		return id, forbidden(err)
	}
	return id, nil
}

// verifyReporter is verifyNode for reports, which a server also accepts while its state is outdated.
func (s *Service) verifyReporter(r *http.Request) (pki.Identity, *statusError) {
	id, refusal := s.verifyClient(r)
	if refusal != nil {
		return id, refusal
	}
	return id, checkNodeObject(s.c.DB.Snapshot(), id)
}

// forReporter gives a handler the node that verifyReporter has accepted.
func (s *Service) forReporter(serve func(w http.ResponseWriter, r *http.Request, node string)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id, refusal := s.verifyReporter(r)
		if refusal != nil {
			refusal.write(w)
			return
		}
		serve(w, r, id.Node)
	}
}

// checkNodeObject refuses a certificate from a join token after its node was deleted.
func checkNodeObject(snap state.Snapshot, id pki.Identity) *statusError {
	if n := snap.Node(id.Node); id.Created != 0 && (n == nil || n.Created != id.Created) {
		return forbidden(fmt.Errorf("node %s was deleted after it enrolled, and needs a new join token, or kvnet adopt if the store was rebuilt", id.Node))
	}
	return nil
}
