package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"time"

	"kvnet/handlers/snat"
	"kvnet/southbound/desired"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/reconcile"
)

// AuditMemory is what a process needed at most while it compared all rules of a
// switch, in bytes for each rule, without the state.
type AuditMemory struct {
	Rules int
	// Installed is the resident memory once all is installed and unused memory was
	// given back. Cookies is the peak while cookies are compared, Full that while it
	// is also compared what the rules do, and all owners are computed anew.
	Installed, Cookies, Full int64
}

// auditsSeen is how many audits a peak is taken from.
const auditsSeen = 2

// audited is a session that tells of each reading of the groups, which ends what an
// audit reads.
type audited struct {
	*openflow.Session
	read chan struct{}
}

func (a *audited) Groups(ctx context.Context) ([]openflow.GroupEntry, error) {
	g, err := a.Session.Groups(ctx)
	select {
	case a.read <- struct{}{}:
	default:
	}
	return g, err
}

// audits hands the sessions of an OpenFlow server to an engine.
type audits struct {
	engine *reconcile.Engine
	read   chan struct{}
}

func (a *audits) MasterUp(s *openflow.Session)                      { a.engine.MasterUp(&audited{s, a.read}) }
func (*audits) SessionDown(*openflow.Session, error)                {}
func (*audits) PacketIn(*openflow.Session, openflow.PacketIn)       {}
func (*audits) FlowRemoved(*openflow.Session, openflow.FlowRemoved) {}
func (*audits) Stale(*openflow.Session, uint64)                     {}

// MeasureAudit installs the rules of MeasureMemory on a switch that is a process of
// its own, and tells what audits of them need. The process must be a fresh one.
func MeasureAudit(ctx context.Context) (m AuditMemory, err error) {
	db, err := newState(memoryRules)
	if err != nil {
		return m, err
	}
	before, err := memoryNow()
	if err != nil {
		return m, err
	}
	m.Rules = memoryRules
	for _, full := range []bool{false, true} {
		c := reconcile.Config{DB: db, Handlers: []desired.Handler{onlyOn(snat.New(), gatewayTun)}, Logger: quiet(),
			AuditInterval: 2 * time.Second, FullAuditInterval: time.Hour}
		if full {
			c.AuditInterval, c.FullAuditInterval = c.FullAuditInterval, c.AuditInterval
		}
		installed, peak, err := measureAudits(ctx, c)
		if err != nil {
			return m, err
		}
		m.Installed = (installed - before.rss) / memoryRules
		if full {
			m.Full = (peak - before.rss) / memoryRules
		} else {
			m.Cookies = (peak - before.rss) / memoryRules
		}
	}
	return m, nil
}

// measureAudits returns the resident memory before some audits, and the most that was
// resident during them.
func measureAudits(ctx context.Context, c reconcile.Config) (installed, peak int64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, 0, err
	}
	engine := reconcile.New(c)
	events := &audits{engine, make(chan struct{})}
	server := openflow.NewServer(openflow.Config{Observer: c.DB, Events: events, Logger: c.Logger})
	server.SetRole(openflow.Role{Master: true, Generation: 1})
	ended := make(chan error, 2)
	go func() { ended <- server.Serve(ctx, ln) }()
	go func() { ended <- engine.Run(ctx) }()
	self, err := os.Executable()
	if err != nil {
		return 0, 0, err
	}
	sw := exec.CommandContext(ctx, self, "-child", "switch", ln.Addr().String())
	sw.Stderr = os.Stderr
	if err := sw.Start(); err != nil {
		return 0, 0, fmt.Errorf("start the switch: %w", err)
	}
	defer func() {
		cancel()
		_ = sw.Wait() // it was ended
		err = errors.Join(err, <-ended, <-ended)
	}()
	for have := 0; have < memoryRules; time.Sleep(50 * time.Millisecond) {
		if ctx.Err() != nil {
			return 0, 0, fmt.Errorf("install %d rules, %d are: %w", memoryRules, have, context.Cause(ctx))
		}
		for _, v := range engine.Switches() {
			have = v.Rules
		}
	}
	now, err := memoryNow()
	if err != nil {
		return 0, 0, err
	}
	// 5 makes the peak begin anew (proc_pid_clear_refs(5)).
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0o600); err != nil {
		return 0, 0, fmt.Errorf("reset the peak of the resident memory: %w", err)
	}
	for range auditsSeen + 1 { // the last one only shows that those before have ended
		select {
		case <-events.read:
		case <-ctx.Done():
			return 0, 0, fmt.Errorf("wait for audits: %w", context.Cause(ctx))
		}
	}
	peak, err = procStatus("VmHWM:")
	return now.rss, peak, err
}

// serveSwitch plays the gateway's br-tun until the connection ends.
func serveSwitch(address string) error {
	c, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	_ = oftest.New(gatewayTun, gatewayPorts[gatewayTun]...).Serve(c) // until it is ended
	return nil
}
