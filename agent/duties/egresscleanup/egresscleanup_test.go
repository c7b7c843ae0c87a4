package egresscleanup

import (
	"log/slog"
	"maps"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/promauto"

	"kvnet/agent/duty"
	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/southbound/externalids"
)

var (
	red  = netip.MustParseAddr("169.254.192.11")
	blue = netip.MustParseAddr("169.254.192.12")
)

// host runs the duty on a table in which red and blue have entries.
type host struct {
	*Duty
	t       *testing.T
	entries map[netip.Addr]bool
}

func newHost(t *testing.T) *host {
	log := slog.New(slog.DiscardHandler)
	h := &host{Duty: New(duty.Env{Log: log, Status: duty.NewStatus(log, promauto.With(nil))}), t: t, entries: map[netip.Addr]bool{red: true, blue: true}}
	h.table = table{
		routers: func(netip.Prefix) (map[netip.Addr]bool, error) { return maps.Clone(h.entries), nil },
		delete: func(routers map[netip.Addr]bool) error {
			maps.DeleteFunc(h.entries, func(address netip.Addr, _ bool) bool { return routers[address] })
			return nil
		},
	}
	go h.Run(t.Context(), func() {})
	return h
}

// apply returns the report once the duty has done its work.
func (h *host) apply(settings *agentapi.Settings, asOf time.Time) (report map[string]string) {
	for range 2 {
		report = h.Apply(h.t.Context(), duty.Input{Credentials: new(statedir.Credentials), Settings: settings, SettingsAsOf: asOf}).Report
		synctest.Wait()
	}
	return report
}

func settingsWith(cleanup *agentapi.EgressCleanup, routers ...netip.Addr) *agentapi.Settings {
	s := &agentapi.Settings{
		ManagementIP: netip.MustParseAddr("192.0.2.11"), Egress: &agentapi.Egress{Address: netip.MustParsePrefix("169.254.192.1/18")}, EgressCleanup: cleanup,
	}
	for _, address := range routers {
		s.EgressRouters = append(s.EgressRouters, agentapi.EgressRouter{Address: address})
	}
	return s
}

func TestAReleasedAddressLosesItsEntriesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		settings := settingsWith(&agentapi.EgressCleanup{Released: []agentapi.EgressRelease{{Address: red, Revision: 7}}}, red, blue)
		if report := h.apply(settings, time.Now()); report[externalids.AgentEgressCleaned] != "7" || h.entries[red] || !h.entries[blue] {
			t.Fatalf("the report is %v, and the table has %v", report, h.entries)
		}
		h.entries[red] = true
		if h.apply(settings, time.Now()); !h.entries[red] {
			t.Error("the next router has lost its entries")
		}
	})
}

func TestTheReportStaysUntilAServerHasResponded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		if report := h.apply(settingsWith(nil), time.Time{}); len(report) > 0 {
			t.Errorf("stored settings change the report: %v", report)
		}
		if value, changed := h.apply(settingsWith(nil), time.Now())[externalids.AgentEgressCleaned]; !changed || value != "" {
			t.Errorf("without released addresses in a response, the key is not deleted: %q", value)
		}
	})
}

func TestOnlyLaterSettingsShowThatEntriesAreNoRouters(t *testing.T) {
	onlyRouters := &agentapi.EgressCleanup{OnlyRouters: true}
	provisional := settingsWith(onlyRouters, blue)
	provisional.Provisional = true
	for name, c := range map[string]struct {
		later *agentapi.Settings
		after time.Duration
		swept bool
	}{
		"a former router":            {settingsWith(onlyRouters, blue), settingsLag, true},
		"a server that lags":         {settingsWith(onlyRouters, blue), settingsLag - 1, false},
		"a new router":               {settingsWith(onlyRouters, red, blue), settingsLag, false},
		"a VM on the egress network": {settingsWith(&agentapi.EgressCleanup{}, blue), settingsLag, false},
		"a restored store":           {provisional, settingsLag, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost(t)
			first := time.Now()
			h.apply(settingsWith(onlyRouters, blue), first)
			time.Sleep(time.Hour)
			if h.apply(c.later, first.Add(c.after)); h.entries[red] == c.swept || !h.entries[blue] {
				t.Errorf("%s: the table has %v", name, h.entries)
			}
		})
	}
}
