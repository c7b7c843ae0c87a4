// Package feed gets the input of duties from the servers, and stores it, so that a rebooted host works before a server
// responds. Its two parts are duties themselves.
package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/agent/duty"
	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/agentapi/pki"
	"kvnet/internal/pause"
	"kvnet/southbound/externalids"
)

const (
	minRetryDelay = 500 * time.Millisecond
	maxRetryDelay = 5 * time.Second
)

var (
	taskCertificate = duty.Task{Name: "certificate", Goal: "get a certificate"}
	taskSettings    = duty.Task{Name: "settings", Goal: "get its settings"}
	taskState       = duty.Task{Name: "state", Goal: "store its state", Readiness: duty.MustPass}
)

// Config says how an agent reaches the servers.
type Config struct {
	// Servers are of the form HOST:PORT.
	Servers []string
	// Exactly one of the token files is set.
	JoinTokenFile, ServiceAccountTokenFile string
	Kubeconfig, CAConfigMap                string
	Version                                string
}

// Enrolment keeps the node's certificate and settings.
type Enrolment struct {
	duty.NoCleanup
	env      duty.Env
	c        Config
	client   *Client
	tokens   tokenSource
	changed  func()
	expiry   prometheus.Gauge
	renewals prometheus.Counter

	credentials atomic.Pointer[statedir.Credentials]
	settings    atomic.Pointer[agentapi.Settings]
	asOf        atomic.Pointer[time.Time]
	storeErr    error
}

// NewEnrolment returns an Enrolment that calls changed when it has new credentials or settings.
func NewEnrolment(env duty.Env, c Config, changed func()) *Enrolment {
	e := &Enrolment{
		env: env, c: c, changed: changed,
		expiry: env.Metrics.NewGauge(prometheus.GaugeOpts{
			Name: "kvnet_agent_certificate_expiry_timestamp_seconds", Help: "When the node's certificate expires; 0 before the first one.",
		}),
		renewals: env.Metrics.NewCounter(prometheus.CounterOpts{
			Name: "kvnet_agent_certificate_renewals_total", Help: "Certificates received.",
		}),
	}
	e.client = e.Client()
	return e
}

// Load precedes Run. It restores what the last run knew. A damaged file is replaced in due course.
func (e *Enrolment) Load() (err error) {
	if e.tokens, err = newTokenSource(e.c); err != nil {
		return err
	}
	creds, err := e.env.State.ReadCredentials()
	if err != nil {
		e.env.Log.Warn("the stored certificate is unusable; enrolling again", "error", err)
	}
	e.credentials.Store(creds)
	settings, err := ReadSettings(e.env.State)
	if err != nil {
		e.env.Log.Warn("the stored settings are unusable", "error", err)
	}
	e.settings.Store(settings)
	return nil
}

// Credentials returns nil before the node has enrolled.
func (e *Enrolment) Credentials() *statedir.Credentials { return e.credentials.Load() }

// Settings returns nil while they are unknown.
func (e *Enrolment) Settings() *agentapi.Settings { return e.settings.Load() }

// SettingsAsOf returns when the last request for the settings began that a server has answered, or zero.
func (e *Enrolment) SettingsAsOf() time.Time { return *cmp.Or(e.asOf.Load(), &time.Time{}) }

// Client returns a new client.
func (e *Enrolment) Client() *Client {
	return &Client{servers: e.c.Servers, credentials: e.Credentials}
}

// Ready returns nil if the node has a valid certificate. Unreachable servers do not change that.
func (e *Enrolment) Ready() error {
	if creds := e.Credentials(); creds != nil && !time.Now().After(creds.Leaf.NotAfter) {
		return nil
	}
	return cmp.Or(e.env.Status.Check(taskCertificate), errors.New("the certificate has expired"))
}

// Info implements duty.Duty.
func (*Enrolment) Info() duty.Info {
	return duty.Info{
		Tasks: []duty.Task{taskCertificate, taskSettings, taskState},
		Keys:  []string{externalids.Agent, externalids.AgentNode, externalids.AgentCertExpiry, externalids.AgentLocks},
		Files: []string{statedir.KeyPairFile, statedir.ServerCAFile, settingsFile},
	}
}

// Apply stores the credentials and the settings, and then reports who the agent is.
func (e *Enrolment) Apply(_ context.Context, in duty.Input) duty.Result {
	if in.Credentials == nil {
		return duty.Result{}
	}
	leaf := in.Credentials.Leaf
	e.expiry.Set(float64(leaf.NotAfter.Unix()))
	e.storeErr = e.store(in)
	result := taskState.Result(e.storeErr)
	if e.storeErr == nil && in.IsNode() {
		result.Report = map[string]string{
			externalids.Agent:           e.c.Version,
			externalids.AgentNode:       pki.IdentityOf(leaf).Node,
			externalids.AgentCertExpiry: leaf.NotAfter.UTC().Format(time.RFC3339),
			externalids.AgentLocks:      "true",
		}
	}
	return result
}

// StoreErr returns the error of the last Apply, to a later duty of the same loop.
func (e *Enrolment) StoreErr() error { return e.storeErr }

func (e *Enrolment) store(in duty.Input) error {
	reader, err := statedir.OwnerOf(e.env.Database.Remote().Address)
	if err != nil { // the user of Open vSwitch is not known yet
		reader = statedir.Self()
	}
	if err := e.env.State.WriteCredentials(in.Credentials, reader); err != nil {
		return fmt.Errorf("store the certificate: %w", err)
	}
	if in.Settings == nil {
		return nil
	}
	stored := *in.Settings
	stored.EgressCleanup = nil // a released address may be a new router's by the next start
	return e.env.State.WriteJSON(settingsFile, stored)
}

// Run keeps the certificate and the settings current until ctx ends.
func (e *Enrolment) Run(ctx context.Context, _ func()) {
	var last fetched
	var refused bool // the certificate, at the last request for settings
	var renewAt time.Time
	if creds := e.credentials.Load(); creds != nil {
		renewAt = pki.RenewalTime(creds.Leaf)
	}
	for delay := minRetryDelay; ; {
		var enrolErr, settingsErr error
		var issued *statedir.Credentials
		if e.hasTokenForAnotherNode() {
			issued, enrolErr = e.enrolWithToken(ctx)
		}
		if issued == nil && (refused || !time.Now().Before(renewAt)) {
			issued, enrolErr = e.enrol(ctx)
		}
		if issued != nil {
			// The lower bound holds back a host whose clock is far ahead.
			renewAt = time.Now().Add(max(time.Until(pki.RenewalTime(issued.Leaf)), time.Second))
			e.credentials.Store(issued)
			e.renewals.Inc()
			e.env.Log.Info("certificate received", "node", pki.IdentityOf(issued.Leaf).Node, "expires", issued.Leaf.NotAfter)
			e.changed()
		}
		if ctx.Err() != nil {
			return
		}
		e.env.Status.Record(taskCertificate, enrolErr)
		if creds := e.credentials.Load(); creds != nil {
			wait := time.Until(renewAt)
			if enrolErr != nil {
				last, wait = fetched{}, requestTimeout // an immediate answer, so that the next attempt is soon
			}
			last, settingsErr = e.fetchSettings(ctx, last, wait)
			if ctx.Err() != nil {
				return
			}
			refused = errors.Is(settingsErr, errRefused)
			e.env.Status.Record(taskSettings, settingsErr)
		}
		if enrolErr == nil && settingsErr == nil {
			delay = minRetryDelay
			continue
		}
		if !pause.For(ctx, delay) {
			return
		}
		delay = min(2*delay, maxRetryDelay)
	}
}
