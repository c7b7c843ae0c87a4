package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"

	"kvnet/internal/hostport"
	"kvnet/southbound/openflow"
)

// switchListeners are where switches connect. At least one is not nil.
type switchListeners struct {
	plain, secure net.Listener
	agents        net.Listener // of nodes with an agent; the TLS handshake is left to its user
}

// listenForSwitches opens the listeners of the settings.
func listenForSwitches(ctx context.Context, c *Config, log *slog.Logger) (l switchListeners, err error) {
	defer func() {
		if err != nil {
			l.close()
		}
	}()
	var settings *tls.Config
	if c.OpenFlowTLSListen != "" {
		files := openflow.TLSFiles{Cert: c.OpenFlowTLSCert, Key: c.OpenFlowTLSKey, CA: c.OpenFlowTLSCA}
		if settings, err = openflow.NewTLS(files, log); err != nil {
			return l, fmt.Errorf("--openflow-tls-cert, --openflow-tls-key, --openflow-tls-ca: %w", err)
		}
	}
	var lc net.ListenConfig
	if c.OpenFlowListen != "-" {
		if l.plain, err = lc.Listen(ctx, "tcp", c.OpenFlowListen); err != nil {
			return l, fmt.Errorf("listen for switches on --openflow-listen %s: %w", c.OpenFlowListen, err)
		}
	}
	if settings != nil {
		ln, err := lc.Listen(ctx, "tcp", c.OpenFlowTLSListen)
		if err != nil {
			return l, fmt.Errorf("listen for switches on --openflow-tls-listen %s: %w", c.OpenFlowTLSListen, err)
		}
		l.secure = tls.NewListener(ln, settings)
	}
	if c.Agents.Listen != "" {
		if l.agents, err = lc.Listen(ctx, "tcp", c.Agents.OpenFlowListen); err != nil {
			return l, fmt.Errorf("listen for switches on --agent-openflow-listen %s: %w", c.Agents.OpenFlowListen, err)
		}
		if l.plain != nil && !hostport.OnLoopback(c.OpenFlowListen) {
			log.Warn("switches are also accepted without TLS; set --plaintext=false when every node has an agent", "listen", c.OpenFlowListen)
		}
	}
	if l.secure != nil && l.plain != nil && !hostport.OnLoopback(c.OpenFlowListen) {
		log.Warn("switches are also accepted without TLS on a non-loopback address; disable that with --openflow-listen -", "listen", c.OpenFlowListen)
	}
	return l, nil
}

// all are the listeners that are open.
func (l switchListeners) all() (out []net.Listener) {
	for _, ln := range []net.Listener{l.plain, l.secure, l.agents} {
		if ln != nil {
			out = append(out, ln)
		}
	}
	return out
}

func (l switchListeners) close() {
	for _, ln := range l.all() {
		_ = ln.Close() // what serves it closes it, too
	}
}

// addr is where switches connect, without TLS if that is open.
func (l switchListeners) addr() net.Addr { return l.all()[0].Addr() }

// logged are the addresses as attributes of a log line.
func (l switchListeners) logged() (out []any) {
	if l.plain != nil {
		out = append(out, "openflow", l.plain.Addr().String())
	}
	if l.secure != nil {
		out = append(out, "openflow-tls", l.secure.Addr().String())
	}
	if l.agents != nil {
		out = append(out, "agent-openflow", l.agents.Addr().String())
	}
	return out
}
