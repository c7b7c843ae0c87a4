package leader_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

var printMoves = flag.Bool("print-moves", false, "print each router's gateway after each random step, to compare two versions")

// A new leader decides everything anew. If it changes a status, the old one has missed a change.
func TestANewLeaderHasNothingToCorrect(t *testing.T) {
	const (
		terms        = 4
		stepsPerTerm = 25
	)
	histories := uint64(300)
	if testing.Short() {
		histories = 40
	}
	seed := testseed.Get(t)
	for i := range histories {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHistory(t, rand.New(rand.NewPCG(seed, i)))
				for range terms {
					for range stepsPerTerm {
						h.step()
					}
					h.requireNothingToCorrect()
				}
			})
		})
	}
}

// history makes random changes in a site with up to three objects of each kind.
type history struct {
	*site
	*rand.Rand
	backup           state.Snapshot
	prefixesReserved atomic.Bool
	prefixesReleased chan struct{}
}

func newHistory(t *testing.T, r *rand.Rand) *history {
	h := &history{site: newSite(t), Rand: r, prefixesReleased: make(chan struct{})}
	h.config.Encryption.Enabled = h.often()
	h.config.RouteReserved = func(*model.Router, netip.Prefix) bool { return h.prefixesReserved.Load() }
	h.config.RoutesReleased = h.prefixesReleased
	h.settled(&model.Policy{TunnelPortsPending: h.often()}, &model.Network{ID: "lan", Type: model.NetworkFLAT}, h.provider(0))
	for i := 1; i <= 3; i++ {
		h.settled(h.gateway(i), h.worker(i), h.network(i), h.router(i), h.port(i))
		h.setBridges(uplinkedGateway(i), true)
		h.setBridges(egressWorker(i), true)
		h.observe(h.host(i))
	}
	h.lead()
	h.backup = h.settled()
	return h
}

func (h *history) often() bool  { return h.IntN(3) > 0 }
func (h *history) seldom() bool { return h.IntN(5) == 0 }
func (h *history) number() int  { return 1 + h.IntN(3) }

func oneOf[T any](h *history, values ...T) T { return values[h.IntN(len(values))] }

func (h *history) step() {
	steps := h.writes()
	maps.Copy(steps, h.observations())
	maps.Copy(steps, h.faultsOfServers())
	name := oneOf(h, slices.Sorted(maps.Keys(steps))...)
	i := h.number()
	h.t.Log(name, i)
	steps[name](i)
	time.Sleep(oneOf[time.Duration](h, 0, 0, 70, 1300, 4100, 11000) * time.Millisecond)
	db := h.settled()
	if *printMoves {
		fmt.Print("moves ", h.t.Name(), " ", name, " ", i, ":")
		for st := range db.RouterStatuses() {
			fmt.Print(" ", st.Name, "=", st.Gateway)
		}
		fmt.Println()
	}
}

func (h *history) writes() map[string]func(int) {
	steps := map[string]func(int){}
	for name, draw := range map[string]func(int) model.Object{
		"gateway": h.gateway, "worker": h.worker, "provider": h.provider, "network": h.network,
		"router": h.router, "port": h.port, "balancer": h.balancer,
	} {
		steps[name] = func(i int) {
			if o := draw(i); h.seldom() {
				h.remove(o.Kind(), o.Key())
			} else {
				h.client(h.withOneChange(o))
			}
		}
	}
	steps["hold-downs end"] = func(int) {
		for _, key := range h.db.Snapshot().Keys(model.KindHoldDown) {
			h.remove(model.KindHoldDown, key)
			synctest.Wait()
		}
	}
	steps["reservations"] = func(int) {
		h.prefixesReserved.Store(h.seldom())
		h.prefixesReleased <- struct{}{}
	}
	return steps
}

// withOneChange usually takes all fields but one from the stored object, so that no other field hides a missed change.
func (h *history) withOneChange(o model.Object) model.Object {
	stored := h.db.Snapshot().Get(o.Kind(), o.Key())
	if stored == nil || h.seldom() {
		return o
	}
	*o.Revisions() = *stored.Revisions()
	was := reflect.ValueOf(stored).Elem()
	is := reflect.ValueOf(o).Elem()
	changed := false
	for _, i := range h.Perm(is.NumField()) {
		if changed {
			is.Field(i).Set(was.Field(i))
		}
		changed = changed || !reflect.DeepEqual(is.Field(i).Interface(), was.Field(i).Interface())
	}
	return o
}

func (h *history) observations() map[string]func(int) {
	anyNode := func(i int) *model.Node { return oneOf(h, uplinkedGateway(i), egressWorker(i)) }
	return map[string]func(int){
		"bridges": func(i int) { h.setBridges(anyNode(i), !h.often()) },
		"repair":  func(i int) { h.setBridges(anyNode(i), true) },
		"br-tun": func(i int) {
			h.db.SwitchChanged(anyNode(i).TunnelDPID(), func(sw *model.Switch) { sw.Connected = h.often() })
		},
		"unresponsive": func(i int) {
			h.db.SwitchChanged(anyNode(i).GatewayDPID(), func(sw *model.Switch) { sw.Silent = !h.often() && sw.Connected })
		},
		"carrier": func(i int) { uplinked{ledger: h.ledger}.carrier(i, oneOf(h, physical...), h.often()) },
		"probe":   func(int) { h.wire.say(decide.Answer(h.IntN(5))) },
		"next hop": func(i int) {
			gateways := []string{"gw1", "gw2", "gw3", "gw1", "gw2"}[i-1:][:3]
			reach := h.number()
			hop := oneOf(h, model.NextHop{NetworkID: "out", IP: upstream}, model.NextHop{NetworkID: "lan"}, model.NextHop{})
			hop.Reachable = gateways[:reach]
			hop.Unreachable = gateways[reach:]
			h.db.NextHopObserved(hop)
		},
		"host":        func(i int) { h.observe(h.host(i)) },
		"unreachable": func(i int) { h.observe(unreachable(worker(i))) },
		"gratuitous ARP": func(i int) {
			_ = h.decider.Announced(h.t.Context(), vmPort(i).MAC, vmPort(2+h.number()).IP) // writes may be failing
		},
	}
}

func (h *history) faultsOfServers() map[string]func(int) {
	return map[string]func(int){
		"writes fail": func(int) {
			h.refusesWrites.Store(h.seldom())
			h.losesResponses.Store(!h.often())
		},
		"backup or restore": func(int) {
			if h.often() {
				h.backup = h.settled()
			} else {
				h.restore()
			}
		},
	}
}

// restore starts a leader on the backup, with other settings.
func (h *history) restore() {
	h.resign()
	var objects []model.Object
	for _, kind := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
		objects = slices.AppendSeq(objects, h.backup.Objects(kind))
	}
	if err := h.db.Replace(h.db.Snapshot().Revision()+1, objects); err != nil {
		h.t.Fatal(err)
	}
	for st := range h.backup.NodeStatuses() {
		unconfirmed := *st
		unconfirmed.Unconfirmed = st.InterfacesKnown
		h.client(&unconfirmed)
	}
	h.config.Encryption.Enabled = h.often()
	h.lead()
}

func (h *history) gateway(i int) model.Object {
	n := uplinkedGateway(i)
	n.Drained = h.seldom()
	n.PhysIntfs = n.PhysIntfs[:oneOf(h, 1, 3, 3, 3)]
	return n
}

// egressWorker is a combined node on the node egress.
func egressWorker(i int) *model.Node {
	n := worker(i)
	n.EnableGateway = true
	n.GatewayBridgeName = new(model.NodeEgress)
	n.PhysIntfs = []model.PhysicalIntf{{Network: model.NodeEgress, Intf: model.NodeEgress}}
	return n
}

func (h *history) worker(i int) model.Object {
	n := egressWorker(i)
	n.EnableGateway = h.often()
	n.Drained = h.seldom()
	n.InitRequest = oneOf[uint64](h, 0, 0, 1)
	return n
}

func (h *history) host(i int) state.Observation {
	o := hostWith(worker(i), h.number())
	if h.seldom() { // the plugin names this interface by its pod
		o.Interfaces[0].AttachedMAC = model.MAC{}
		o.Interfaces[0].ID = "pod"
	}
	if h.seldom() {
		o.Host.EgressFault.Cause = "no route"
	}
	o.Host.Datapath = oneOf(h, "system", "netdev")
	o.Host.TunnelPorts = oneOf(h, nil, nil, &model.TunnelPorts{})
	o.Host.Agent.Encryption.PublicKey = fmt.Sprint("key", oneOf(h, i, i, 1))
	o.Host.Agent.Encryption.Step = oneOf(h, model.EncryptionReceive, model.EncryptionSend, model.EncryptionRequire)
	h.withOneChange(o.Host)
	return o
}

func prefixf(format string, args ...any) netip.Prefix {
	return netip.MustParsePrefix(fmt.Sprintf(format, args...))
}

func (h *history) provider(i int) model.Object {
	if i == 1 {
		return &model.Network{ID: "egress", Type: model.NetworkFLAT, PhysicalNetwork: model.NodeEgress}
	}
	return &model.Network{
		ID: "out", Type: model.NetworkFLAT, CIDR: "172.16.0.0/24", CIDR6: prefixf("2001:db8::/64"),
		RoutedPrefixes: []netip.Prefix{prefixf("10.0.0.0/%d", oneOf(h, 8, 8, 24)), prefixf("2001:db8::/%d", oneOf(h, 48, 48, 63))},
	}
}

func tenantNetwork(i int) string { return []string{"overlay", "second", "third"}[i-1] }

func (h *history) network(i int) model.Object {
	n := &model.Network{
		ID: tenantNetwork(i), Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(i), MTU: oneOf[int32](h, 1400, 1450),
		CIDR: oneOf(h, "10.0.0.0/24", "10.0.0.0/23"), GatewayIP: netip.MustParseAddr("10.0.0.1"),
		DefaultRoute: h.often(), DNSDomain: oneOf(h, "", "internal"), CIDR6From: oneOf(h, "", "out"),
	}
	n.Origin.Namespace = oneOf(h, "", n.ID)
	if h.often() {
		n.CIDR6 = prefixf("2001:db8:0:%d::/64", oneOf(h, 1, 2))
	}
	return n
}

func (h *history) router(i int) model.Object {
	r := &model.Router{
		Name: fmt.Sprint("r", i), MAC: model.MAC{0xfa, 5: byte(i)}, Internal: []string{tenantNetwork(i), "lan"}[:oneOf(h, 1, 2)],
		External: &model.External{NetworkID: oneOf(h, "out", "out", "egress"), IPText: fmt.Sprint("172.16.0.1", i)},
		Peer:     &model.PeerRouter{IP: upstream}, RouteExternal: h.often(), RouteExternal6: h.often(),
		Routes: []model.Route{{Destination: prefixf("10.9.0.0/%d", oneOf(h, 16, 24)), Nexthop: vmPort(1).IP, RouteExternal: h.often()}},
	}
	if h.often() {
		r.Origin = model.Origin{Kind: "Router", Namespace: tenantNetwork(i), Name: r.Name}
	}
	return r
}

func (h *history) port(i int) model.Object {
	p := vmPort(i)
	p.NetworkID = oneOf(h, "overlay", "overlay", "overlay", "second")
	p.DeviceID = worker(h.number()).IntegrationBridge
	p.InterfaceIDs = oneOf(h, nil, nil, []string{"pod"})
	if h.often() {
		p.AllowedAddresses = []netip.Prefix{overlay().Prefix()}
	}
	return p
}

func (h *history) balancer(i int) model.Object {
	return &model.LoadBalancer{
		Name: "lb", NetworkID: "overlay", VIP: vmPort(3 + i).IP, Members: []netip.Addr{vmPort(h.number()).IP},
		VIP6: oneOf(h, netip.Addr{}, netip.MustParseAddr("2001:db8:0:1::ffff")), HealthCheck: oneOf(h, nil, &model.HealthCheck{}),
	}
}
