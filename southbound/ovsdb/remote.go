package ovsdb

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
)

// Remote is where a database server listens.
type Remote struct {
	// Method is "tcp", "ssl" or "unix".
	Method string
	// Address is host and port, or the path of the socket.
	Address string
}

// ParseRemote reads a remote as Open vSwitch writes it: tcp:192.0.2.1:6640,
// ssl:[2001:db8::1]:6640 or unix:/run/openvswitch/db.sock.
func ParseRemote(s string) (Remote, error) {
	method, address, _ := strings.Cut(s, ":")
	switch method {
	case "unix":
		if address != "" {
			return Remote{method, address}, nil
		}
	case "tcp", "ssl":
		if a, err := netip.ParseAddrPort(address); err == nil && a.Port() != 0 {
			return Remote{method, address}, nil
		}
	}
	return Remote{}, fmt.Errorf("%q is not a database of the form tcp:ADDRESS:PORT, ssl:ADDRESS:PORT or unix:PATH", s)
}

// String writes the form that ParseRemote reads.
func (r Remote) String() string { return r.Method + ":" + r.Address }

// Connect connects to a server of the host, which may be another one than the database:
// over TLS if the method says so. Errors are of type *Error and call the server as
// server does.
func (r Remote) Connect(ctx context.Context, server string, cfg Config) (net.Conn, error) {
	cfg.complete()
	ctx, cancel := context.WithTimeout(ctx, cfg.CallTimeout)
	defer cancel()
	var secure *tls.Config
	if r.Method == "ssl" && cfg.TLS != nil {
		secure = cfg.TLS()
	}
	conn, err := r.dial(ctx, secure)
	if err != nil {
		return nil, &Error{server, r, err}
	}
	return conn, nil
}

func (r Remote) dial(ctx context.Context, config *tls.Config) (net.Conn, error) {
	network := "tcp"
	if r.Method == "unix" {
		network = "unix"
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, r.Address)
	if err != nil || r.Method != "ssl" {
		return conn, err
	}
	if config == nil {
		conn.Close()
		return nil, errors.New("no client certificate is configured")
	}
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}

// Error says what went wrong with which server.
type Error struct {
	Server string // "ovsdb"
	Remote Remote
	Err    error
}

// Error implements error. It is a sentence for people: "ovsdb at 192.0.2.1:6650
// refused the connection".
func (e *Error) Error() string {
	at := e.Server + " at " + e.Remote.Address + " "
	var (
		noTLS   tls.RecordHeaderError
		network *net.OpError
	)
	switch {
	case errors.Is(e.Err, syscall.ECONNREFUSED):
		return at + "refused the connection"
	case errors.Is(e.Err, context.DeadlineExceeded), errors.Is(e.Err, os.ErrDeadlineExceeded), errors.Is(e.Err, syscall.ETIMEDOUT):
		return at + "doesn't answer"
	case errors.Is(e.Err, syscall.ENOENT):
		return at + "does not exist"
	case errors.As(e.Err, &noTLS):
		return at + "doesn't speak TLS"
	case errors.As(e.Err, &network):
		// Without the addresses, of which the own port is another one each time.
		return at + "can't be reached: " + network.Err.Error()
	}
	return at + "failed: " + e.Err.Error()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }
