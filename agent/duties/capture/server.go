// Package capture streams the packets of a host's VMs to kvnet's servers.
package capture

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/netutil"

	"kvnet/agentapi"
	"kvnet/agentapi/pki"
	"kvnet/internal/jsonl"
	"kvnet/internal/tcptimeout"
	"kvnet/northbound/api"
	"kvnet/southbound/ovsdb"
)

const (
	maxCaptures = 2
	// slotWait lets a capture follow one that has just been interrupted.
	slotWait = 2 * keepalive
	// maxConnections and requestTimeout bound what clients without a certificate can take.
	maxConnections = 64
	requestTimeout = 5 * time.Second
	maxRequest     = 1 << 20
)

// Config configures a Server.
type Config struct {
	// Database is the host's OVSDB.
	Database ovsdb.Remote
	// Credentials returns the node's current certificate, and the CA of the servers.
	Credentials func() (*tls.Certificate, pki.Pin)
	Logger      *slog.Logger
}

// Server answers agentapi.CapturePath.
type Server struct {
	c     Config
	slots chan struct{}
}

// NewServer returns a Server without captures.
func NewServer(c Config) *Server { return &Server{c: c, slots: make(chan struct{}, maxCaptures)} }

// Serve serves until ctx ends, and closes ln. Running captures end with it.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+agentapi.CapturePath, s.serveCapture)
	server := &http.Server{
		Handler: mux, ReadTimeout: requestTimeout, WriteTimeout: api.CaptureTimeout, MaxHeaderBytes: 16 << 10,
		ErrorLog: slog.NewLogLogger(s.c.Logger.Handler(), slog.LevelDebug),
	}
	server.SetKeepAlivesEnabled(false)
	defer server.Close()
	defer context.AfterFunc(ctx, func() { server.Close() })()
	err := server.Serve(tls.NewListener(netutil.LimitListener(timedListener{ln}, maxConnections), s.tlsConfig()))
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// timedListener frees the slot of a server that has vanished.
type timedListener struct{ net.Listener }

func (l timedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		_ = tcptimeout.Set(conn, api.CaptureTimeout) // the capture's time limit still holds
	}
	return conn, err
}

// tlsConfig admits only servers. The certificates of nodes are from another CA.
func (s *Server) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			certificate, _ := s.c.Credentials()
			return certificate, nil
		},
		VerifyConnection: func(state tls.ConnectionState) error {
			_, serverCA := s.c.Credentials()
			return serverCA.VerifyServer(state.PeerCertificates)
		},
	}
}

// refusal says why a capture cannot start now.
type refusal string

func (r refusal) Error() string { return string(r) }

func (s *Server) serveCapture(w http.ResponseWriter, r *http.Request) {
	var request agentapi.CaptureRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&request); err != nil {
		http.Error(w, "request body: "+err.Error(), http.StatusBadRequest)
		return
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-time.After(slotWait):
		http.Error(w, fmt.Sprintf("it runs %d captures already, which is the limit", maxCaptures), http.StatusConflict)
		return
	}
	recorder, err := newRecorder(r.Context(), s.c.Database, request)
	if err != nil {
		status := http.StatusInternalServerError
		if _, refused := errors.AsType[refusal](err); refused {
			status = http.StatusConflict
		}
		http.Error(w, err.Error(), status)
		return
	}
	defer recorder.close()
	log := s.c.Logger.With("vm", request.Query.VM, "interface", request.Interface, "server", r.RemoteAddr)
	log.Info("capture started")
	reason := stream(r.Context(), w, recorder)
	log.Info("capture ended", "packets", recorder.status.Packets, "lost", recorder.status.Lost, "reason", reason)
}

// stream sends all chunks, and returns why it has ended.
func stream(ctx context.Context, w http.ResponseWriter, r *recorder) (reason string) {
	w.Header().Set("Content-Type", jsonl.ContentType)
	control := http.NewResponseController(w)
	// The server's read timeout would end ctx.
	if err := control.SetReadDeadline(time.Time{}); err != nil {
		return err.Error()
	}
	for lines := json.NewEncoder(w); ; {
		chunk := r.next(ctx)
		if ctx.Err() != nil {
			return "the connection was closed"
		}
		// A slow reader cannot stretch the time limit by more than one timeout.
		err := control.SetWriteDeadline(time.Now().Add(api.CaptureTimeout + min(0, time.Until(r.deadline))))
		if err = errors.Join(err, lines.Encode(chunk), control.Flush()); err != nil {
			return "the server does not read"
		}
		if chunk.End != "" {
			return chunk.Reason
		}
	}
}
