package vswitch

import (
	"context"
	"slices"
	"strings"
	"testing"

	"kvnet/model/state"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/ovstest"
)

func protocolsOf(ovs *ovstest.Switch, bridge string) string {
	return strings.TrimSpace(ovs.Vsctl("get", "bridge", bridge, "protocols"))
}

func TestMeteredBridgeIsLimitedToOpenFlow13AndKeepsItsRules(t *testing.T) {
	t.Parallel()
	for protocols, limited := range map[string]string{
		"[]":                                   "[OpenFlow10, OpenFlow11, OpenFlow12, OpenFlow13]",
		"[OpenFlow10, OpenFlow13, OpenFlow15]": "[OpenFlow10, OpenFlow13]",
	} {
		t.Run(protocols, func(t *testing.T) {
			ovs := ovstest.Start(t)
			ovs.AddBridge("br-int", 0xa1)
			ovs.AddBridge("br-tun", 0xb1)
			ovs.Vsctl("set", "bridge", "br-int", "protocols="+protocols, "--", "set", "bridge", "br-tun", "protocols="+protocols)
			ovs.Ofctl("add-flow", "br-int", "table=3,actions=drop")
			rules := ovs.Flows("br-int")
			check := func(when, want string) {
				t.Helper()
				if got := protocolsOf(ovs, "br-int"); got != want {
					t.Errorf("%s: br-int has %s, want %s", when, got, want)
				}
				if got := protocolsOf(ovs, "br-tun"); got != protocols {
					t.Errorf("%s: br-tun has %s", when, got)
				}
				if got := ovs.Flows("br-int"); !slices.Equal(got, rules) {
					t.Errorf("%s: br-int has the rules %q", when, got)
				}
			}
			k := keep(t, ovs, 7)
			k.settle(want(t, worker()))
			check("adopted", limited)
			k.settle(nil)
			check("released", protocols)
		})
	}
}

// noEvents ignores what a switch reports.
type noEvents struct{}

func (noEvents) MasterUp(*openflow.Session)                          {}
func (noEvents) SessionDown(*openflow.Session, error)                {}
func (noEvents) FlowRemoved(*openflow.Session, openflow.FlowRemoved) {}
func (noEvents) PacketIn(*openflow.Session, openflow.PacketIn)       {}
func (noEvents) Stale(*openflow.Session, uint64)                     {}

func TestOpenFlowVersionsStayWhileAnotherControllerIsConnected(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddBridge("br-int", 0xa1)
	ovs.Vsctl("clear", "bridge", "br-int", "protocols")
	ln := ovs.Listen()
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- openflow.NewServer(openflow.Config{Observer: state.New(), Events: noEvents{}}).Serve(ctx, ln)
	}()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	ovs.SetController("br-int", ln.Addr())
	ovs.Vsctl("wait-until", "controller", "br-int", "is_connected=true")
	ovs.Ofctl("add-flow", "br-int", "table=3,actions=drop")

	k := keep(t, ovs, 7)
	k.settle(want(t, worker()))
	if got := protocolsOf(ovs, "br-int"); got != "[]" {
		t.Errorf("br-int has %s", got)
	}
	stop()
	ovs.Vsctl("wait-until", "bridge", "br-int", "protocols=OpenFlow10,OpenFlow11,OpenFlow12,OpenFlow13")
	k.settle(want(t, worker()))
	if got := ovs.Flows("br-int"); len(got) != 1 {
		t.Errorf("br-int has the rules %q", got)
	}
}
