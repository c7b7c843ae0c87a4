package handlers_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

var vmNames = []string{"", "vm1", "vm2"}

// nestedMACs are two free MACs, and those of a port and a router.
var nestedMACs = []model.MAC{{2, 0, 0, 0, 3, 1}, {2, 0, 0, 0, 3, 2}, {2, 0, 0, 0, 0, 1}, {2, 0, 0, 0, 1, 1}}

func drawAllowedMACs(t *rapid.T, own model.MAC) []model.MAC {
	macs := rapid.SliceOfNDistinct(rapid.SampledFrom(nestedMACs), 0, 2, rapid.ID[model.MAC]).Draw(t, "allowed MACs")
	return slices.DeleteFunc(macs, func(m model.MAC) bool { return m == own })
}

func drawPrefixes(t *rapid.T) (out []netip.Prefix) {
	for _, p := range rapid.SliceOfN(rapid.SampledFrom(prefixes), 0, 2).Draw(t, "allowed addresses") {
		out = append(out, netip.MustParsePrefix(p))
	}
	return out
}

// drawPortStatus draws where a port of a network is. As in a real store, no two ports are bound to one interface.
func drawPortStatus(t *rapid.T, mac model.MAC, n *model.Network) *model.PortStatus {
	plug := func() model.Plug {
		bridge := model.BridgeIntegration
		if segment, _ := n.Segment(); n.Type.IsTunnel() && rapid.Bool().Draw(t, "on the tenant bridge") {
			bridge = model.TenantBridge(segment)
		}
		return model.Plug{
			DeviceID: bridges[pick(t, "worker", hostnames[2:])][0], Interface: fmt.Sprint("tap", mac[5]),
			Bridge:         usually(t, "bridge", bridge, "", model.TenantBridge(100)),
			ClusterIngress: pick(t, "cluster ingress", []string{"", fmt.Sprint("pod", mac[5])}),
		}
	}
	at := plug()
	if !usually(t, "bound", true, false) {
		at = model.Plug{DeviceID: usually(t, "device", at.DeviceID, "")}
	}
	st := &model.PortStatus{MAC: mac, NetworkID: n.ID, DeviceID: at.DeviceID, Interface: at.Interface, Bridge: at.Bridge, ClusterIngress: at.ClusterIngress}
	if rapid.Bool().Draw(t, "migrating") {
		st.Targets = []model.Plug{plug()}
	}
	st.VirtualIPs = rapid.SliceOfNDistinct(rapid.SampledFrom(slices.Concat(vips, addresses[1:3])), 0, 2, rapid.ID[netip.Addr]).Draw(t, "virtual addresses")
	if len(st.VirtualIPs) > 0 && rapid.Bool().Draw(t, "announced by a nested machine") {
		st.VirtualMACs = []model.VirtualMAC{{IP: st.VirtualIPs[0], MAC: pick(t, "nested MAC", nestedMACs)}}
	}
	st.HeldMACs = drawAllowedMACs(t, mac)
	st.Declined = usually(t, "declined", netip.Addr{}, addresses[1:3]...)
	return st
}

func drawNodeStatus(t *rapid.T, hostname string) *model.NodeStatus {
	st := &model.NodeStatus{
		Hostname: hostname, ExternalMAC: pick(t, "external MAC", []model.MAC{{}, {0xfe, 0, 0, 0, 0, 2}, {0xfe, 0, 0, 0, 0, 3}}),
		InterfacesKnown: usually(t, "interfaces known", true, false), SharedUplink: rapid.Bool().Draw(t, "shared uplink"),
		State: usually(t, "state", model.NodeComplete, model.NodeInit, model.NodeIncomplete), KernelDatapath: rapid.Bool().Draw(t, "kernel datapath"),
		Workarounds:      model.Workarounds{DropFragments: usually(t, "drops fragments", false, true), NoFTPHelper: usually(t, "no FTP helper", false, true)},
		PluginInterfaces: rapid.Bool().Draw(t, "plugin interfaces"), OnlyExternalUplink: usually(t, "only the external uplink", false, true),
		FloatingNetworks: usually(t, "floating networks", networks[:1], nil),
		HostMACs:         usually(t, "host MACs", []model.MAC{{2, 0, 0, 0, 2, hostname[len(hostname)-1]}}, nil, []model.MAC{mac(t, "a port's mac")}),
	}
	// An interface stays listed until its binding is stored, so tap1 may be both.
	for _, name := range some(t, "unbound", []string{"tap1", "veth1", "veth2"}) {
		st.Unbound = append(st.Unbound, model.UnboundInterface{
			Name: name, Bridge: pick(t, "bridge", []string{model.BridgeIntegration, model.TenantBridge(100), model.TenantBridge(101)}),
			Tag: pick(t, "tag", []uint16{0, 100, 101}), HasMAC: usually(t, "has a MAC", false, true), HasID: usually(t, "has an id", false, true),
		})
	}
	return st
}

// workerBridges are the bridges of all workers, but those that nodes name for two purposes.
func workerBridges(db state.View) map[model.DPID]bool {
	dpids := map[model.DPID]bool{}
	named := map[model.DPID]int{}
	for n := range db.Nodes() {
		named[n.IntegrationDPID()]++
		named[n.TunnelDPID()]++
		for _, p := range n.PhysIntfs {
			if d, _ := p.PhysBridge.DPID(); n.Type == model.NodeGateway {
				named[d]++
			}
		}
		for _, s := range handlers.SwitchesOn(db, n.Hostname) {
			dpids[s.DPID], dpids[n.TunnelDPID()] = true, true
		}
	}
	for r := range db.Routers() { // a node of another type that is still elected has a gateway's rules too
		if site := handlers.SiteOf(db, r.Name); !site.Combined {
			named[site.Integration]++
			named[site.Tunnel]++
		}
	}
	for d := range dpids {
		if d == 0 || named[d] > 1 {
			delete(dpids, d)
		}
	}
	return dpids
}

// drawState returns a populated state after some random changes.
func drawState(t *rapid.T) state.View {
	w := newWorld(t)
	defer w.follower.Close()
	w.populate()
	for range 10 {
		w.step()
	}
	return w.db.Snapshot().View
}

func TestBridgesNamesEveryTenantBridgeWithRules(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		db := drawState(t)
		named := handlers.Bridges(db)
		for n := range db.Networks() {
			for _, b := range handlers.TenantBridges(db, n.ID) {
				if _, ok := named[b.DPID]; !ok && db.Node(b.Worker).Type == model.NodeWorker {
					t.Fatalf("the bridge of network %s on %s is missing", n.ID, b.Worker)
				}
			}
		}
	})
}

// OpenFlow leaves open which of two overlapping rules of one priority takes a frame, and of two owners that
// want one match only the first gets it.
func TestNoTwoRulesOfAWorkerDisagreeAboutAFrame(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		db := drawState(t)
		onWorker := workerBridges(db)
		type place struct {
			sw  model.DPID
			key flow.Key
		}
		owners, first := map[place]flow.Owner{}, map[place]flow.Rule{}
		var rules []flow.Rule
		desired.Compute(db, func(o flow.Owner, set flow.Set) {
			for _, r := range set.Rules {
				at := place{r.Switch, r.Key()}
				switch other, taken := first[at]; {
				case !onWorker[r.Switch]:
				case !taken:
					owners[at], first[at], rules = o, r, append(rules, r)
				case !r.SameEffect(other) && !isClause(r) && !isForRouter(r):
					t.Fatalf("on %s, %s wants\n\t%s\nand %s\n\t%s", r.Switch, owners[at], other, o, r)
				}
			}
		}, all.Handlers()...)
		for _, pair := range flow.Ambiguous(rules) {
			a, b := pair[0], pair[1]
			t.Fatalf("on %s, a frame may match %s's\n\t%s\nand %s's\n\t%s", a.Switch, owners[place{a.Switch, a.Key()}], a, owners[place{b.Switch, b.Key()}], b)
		}
	})
}

// isClause reports whether a rule is part of conjunctions. Those of several owners add up.
func isClause(r flow.Rule) bool {
	return slices.ContainsFunc(r.Actions, func(a flow.Action) bool { _, ok := a.(flow.Conjunction); return ok })
}

// isForRouter reports whether a rule answers for a router. Two routers of one network both want to, and the
// reconciler reports the conflict.
func isForRouter(r flow.Rule) bool {
	return r.Table == flow.TableServices && (slices.Contains(r.Actions, flow.Action(flow.Output{Port: flow.InPort})) ||
		slices.Contains(r.Actions, flow.Action(flow.Resubmit{Table: flow.TableAdvertise})))
}

// The property tests say nothing about rules that their states never have.
func TestRandomStatesReachEveryTable(t *testing.T) {
	type place struct {
		worker bool
		table  uint8
	}
	reached := map[place]bool{}
	for seed := range 100 {
		rapid.Custom(func(t *rapid.T) bool {
			w := newWorld(t)
			defer w.follower.Close()
			w.populate()
			db := w.db.Snapshot().View
			onWorker := workerBridges(db)
			desired.Compute(db, func(_ flow.Owner, set flow.Set) {
				for _, r := range set.Rules {
					reached[place{onWorker[r.Switch], r.Table}], reached[place{onWorker[r.Switch], r.Goto}] = true, true
				}
			}, all.Handlers()...)
			return true
		}).Example(seed)
	}
	for name, table := range tablesOf(t, "stages.go") {
		// The switch, the reconciler and the holders of leases fill these.
		if !slices.Contains([]string{"TableRunning", "TableGwLearned", "TableGwEmptyZones", "TableDNSLease", "TableAgentLease", "TableLogFilter", "TablePlainMACs", "TablePlainMoved"}, name) && !reached[place{!strings.HasPrefix(name, "TableGw"), table}] {
			t.Errorf("no random state has a rule in %s", name)
		}
	}
}

// Fields that the state takes for irrelevant to rules compute nothing when they change, so no handler may
// read one.
func TestRulesFollowEachFieldOfAPort(t *testing.T) {
	for name, change := range map[string]func(*model.Port){
		"origin":        func(p *model.Port) { p.Origin.Kind = "VirtualMachine" },
		"IPGiven":       func(p *model.Port) { p.IPGiven = true },
		"interface ids": func(p *model.Port) { p.InterfaceIDs = []string{"id"} },
		"port number":   func(p *model.Port) { p.PortNumber = new(uint32(7)) },
	} {
		l := handlertest.NewCloud(t, all.Handlers()...)
		p := handlertest.Port(0x32, "flat1", "", "")
		l.Put(p, &model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
		put(l, p, change)
		if diff := difference(l.Sets(), handlertest.FromScratch(l.DB.Snapshot().View, all.Handlers()...)); diff != "" {
			t.Errorf("after a change of %s:\n%s", name, diff)
		}
	}
}

// Before its first status, a port is bound only as the leader will bind it, and only while its interface is there.
func TestAFirstStatusChangesNoRule(t *testing.T) {
	tap := func(node, name, id string) model.Interface {
		return model.Interface{Hostname: node, Name: name, ID: id, Bridge: model.BridgeIntegration, Up: true}
	}
	for name, tc := range map[string]struct {
		interfaces []model.Interface
		isBound    bool
	}{
		"on its worker":     {[]model.Interface{tap("w1", "tap1", "pod/net1")}, true},
		"on another worker": {[]model.Interface{tap("w2", "tap1", "pod/net1")}, false},
		"two of them":       {[]model.Interface{tap("w1", "tap1", "pod/net1"), tap("w1", "tap2", "pod/net1")}, false},
		"another pod's":     {[]model.Interface{tap("w1", "tap1", "other/net1")}, false},
	} {
		l := handlertest.NewCloud(t, all.Handlers()...)
		p := handlertest.Port(0x32, "flat1", "192.168.10.32", "c1")
		p.InterfaceIDs = []string{"pod/net1"}
		l.Put(p, &model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
		node := tc.interfaces[0].Hostname
		l.Computes(func() {
			l.DB.HostsObserved([]state.Observation{{Hostname: node, Host: &model.Host{Hostname: node, Managed: true}, Interfaces: tc.interfaces}})
		})
		expectBound := func(when string, want bool) {
			t.Helper()
			db := l.DB.Snapshot()
			if attachments, _ := handlers.Attachments(db.View, db.Port(p.MAC)); attachments[0].Interface != "" != want {
				t.Errorf("%s, %s: the port has %+v", name, when, attachments)
			}
			if diff := difference(l.Sets(), handlertest.FromScratch(db.View, all.Handlers()...)); diff != "" {
				t.Errorf("%s, %s:\n%s", name, when, diff)
			}
		}
		expectBound("at first", tc.isBound)
		if !tc.isBound {
			continue
		}
		before := handlertest.FromScratch(l.DB.Snapshot().View, all.Handlers()...)
		status := decide.Place(l.DB.Snapshot(), l.DB.Snapshot().Port(p.MAC))
		l.Put(status)
		if diff := difference(l.Sets(), before); diff != "" {
			t.Errorf("the status changes rules:\n%s", diff)
		}
		l.Delete(status.Kind(), status.Key())
		expectBound("without the status", true)
		put(l, p, func(p *model.Port) { p.InterfaceIDs = []string{"next/net1"} })
		expectBound("for the next pod", false)
	}
}

func TestAnyPortIsPlannedWhileItHasAnInterfaceButNoStatus(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		defer w.follower.Close()
		w.populate()
		if rapid.Bool().Draw(t, "the ports share a MAC") { // which chance rarely brings about
			network := pick(t, "their network", networks)
			for p := range w.db.Snapshot().Ports() {
				sharing := *p
				sharing.NetworkID, sharing.AllowedMACs = network, nestedMACs[:1]
				w.write(&sharing)
			}
		}
		w.follower.Update()
		db := w.db.Snapshot()
		for n := range db.Nodes() {
			observed := state.Observation{Hostname: n.Hostname, Host: &model.Host{Hostname: n.Hostname, Managed: true}}
			for p := range db.Ports() {
				if p.DeviceID != n.IntegrationBridge {
					continue
				}
				observed.Interfaces = append(observed.Interfaces, model.Interface{
					Hostname: n.Hostname, Name: fmt.Sprint("tap", p.MAC[5]), AttachedMAC: p.MAC, Bridge: model.BridgeIntegration, Plugin: true, Up: true,
				})
				w.apply(state.Event{Kind: model.KindPortStatus, Key: p.Key()})
			}
			w.db.HostsObserved([]state.Observation{observed})
		}
		w.follower.Update()
		if want := handlertest.FromScratch(w.db.Snapshot().View, all.Handlers()...); !maps.Equal(w.follower.Sets, want) {
			t.Fatal(difference(w.follower.Sets, want))
		}
	})
}

// A Kubernetes object that takes over a stored one may change nothing but its origin.
func TestRulesFollowTheOriginOfEachObject(t *testing.T) {
	for seed := range 10 {
		diff := rapid.Custom(func(t *rapid.T) string {
			w := newWorld(t)
			defer w.follower.Close()
			w.populate()
			w.follower.Update()
			for _, kind := range model.WantedKinds {
				for old := range w.db.Snapshot().Objects(kind) {
					w.write(withOrigin(t, copyOf(old)))
				}
				w.follower.Update()
				if diff := difference(w.follower.Sets, handlertest.FromScratch(w.db.Snapshot().View, all.Handlers()...)); diff != "" {
					return diff
				}
			}
			return ""
		}).Example(seed)
		if diff != "" {
			t.Fatalf("seed %d: %s", seed, diff)
		}
	}
}
