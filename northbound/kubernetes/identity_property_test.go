package kubernetes

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/kubernetes/internal/reservation"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

var rivalTeams = []string{"blue", "green", "red"}

// holding is a value that an incarnation of a Kubernetes object has.
type holding struct {
	model.Origin
	value string
}

const zoneValue = "conntrack zone "

// withoutZones is for a store that is rebuilt, which may break connections.
func withoutZones(all []holding) []holding {
	return slices.DeleteFunc(all, func(h holding) bool { return strings.HasPrefix(h.value, zoneValue) })
}

// holdings reads all values that have one owner from the store.
func (l *teamLab) holdings() (out []holding) {
	db := l.db.Snapshot()
	for _, kind := range model.WantedKinds {
		for o := range db.Objects(kind) {
			add := func(value ...any) { out = append(out, holding{model.OriginOf(o), fmt.Sprint(value...)}) }
			if c := team.ClaimOf(o); c.HasValue() {
				add(c)
			}
			switch o := o.(type) {
			case *model.Network:
				if o.Type.IsTunnel() {
					add("segment ", o.SegmentID)
				}
				if st := db.NetworkStatus(o.ID); st != nil && !team.IsProvider(o.ID) {
					add(zoneValue, st.Zone)
				}
			case *model.Router:
				add("MAC ", o.MAC)
				if st := db.RouterStatus(o.Name); st != nil && st.Zone != 0 {
					add(zoneValue, st.Zone)
				}
				for _, route := range decide.UpstreamRoutes(db.View, o) {
					add("route to ", route.Destination)
				}
			case *model.Port:
				if n := db.Network(o.NetworkID); !l.latest().HasVM(o.Origin) || n == nil || !decide.Usable(n, o.IP) {
					continue // it does not work, and is kept only while a request is refused
				}
				add(team.Claim{Network: o.NetworkID, Address: o.IP})
				add("MAC ", o.MAC)
				for _, mac := range o.AllowedMACs {
					add("MAC ", mac, " in ", o.NetworkID)
					if db.Port(mac) != nil {
						l.t.Errorf("%s is allowed the MAC of port %s", o.Origin.Path(), mac)
					}
				}
				for _, allowed := range o.AllowedAddresses { // the drawn prefixes that overlap begin alike
					add(team.Claim{Network: o.NetworkID, Address: allowed.Addr()})
				}
			}
		}
	}
	return out
}

// wantHoldings requires that the values have their owners, and that no value has two.
func (l *teamLab) wantHoldings(want []holding) {
	l.t.Helper()
	got := l.holdings()
	owners := map[string]model.Origin{}
	for _, h := range got {
		if other, ok := owners[h.value]; ok && other.Namespace != h.Namespace {
			l.t.Errorf("both %s and %s have %s", other.Path(), h.Path(), h.value)
		}
		owners[h.value] = h.Origin
	}
	for _, h := range want {
		if !slices.Contains(got, h) && !l.awaitsMistypedPool(h) {
			l.t.Errorf("%s %s has lost %s, which belongs to %q now", h.Kind, h.Path(), h.value, owners[h.value].Path())
		}
	}
	if l.t.Failed() {
		l.t.Fatal(l.events())
	}
}

// awaitsMistypedPool reports whether a value is an address from the mistyped floatingPool that is reserved for its holder.
// Once its network was deleted, such an address is stored again only if that pool returns.
func (l *teamLab) awaitsMistypedPool(h holding) bool {
	return slices.ContainsFunc(l.ledger.Reservations.Of(h.UID), func(v reservation.Value) bool {
		reserved := team.Claim{Network: v.Network, Address: v.Prefix.Addr()}
		return strings.HasPrefix(reserved.Address.String(), "198.19.0.") && reserved.String() == h.value
	})
}

// contest has teams that compete for pools which are too small for all.
type contest struct {
	*restoreLab
	random  *rand.Rand
	backups [][]byte
}

func drawOne[T any](c *contest, list ...T) T { return list[c.random.IntN(len(list))] }

const contestFloatingPool = "floatingPool: {start: 198.18.0.10, end: 198.18.0.13}"

// typo replaces a text in the ProviderNetworks.
type typo struct {
	right, wrong string
	// isImmutable says that they must be created again, to make it and to correct it.
	isImmutable bool
}

func (c *contest) applyProviders(typos ...typo) {
	text := officeYAML(officeGrants) + "\n---\n" + teamYAML(team.KindProviderNetwork, "outside", `{physicalNetwork: outside, cidr: 203.0.113.0/24, external: true,
		namespaceSelector: {}, routedPrefixes: [10.10.0.0/16, '2001:db8:1::/63'], pool: {start: 203.0.113.100, end: 203.0.113.103}, `+contestFloatingPool+"}")
	for _, x := range typos {
		text = strings.ReplaceAll(text, x.right, x.wrong)
	}
	c.apply("", text)
	c.converge()
}

func (c *contest) deleteProviders() {
	c.delete(source.TeamKinds[team.KindProviderNetwork], "office")
	c.delete(source.TeamKinds[team.KindProviderNetwork], "outside")
	drawOne(c, c.converge, c.changeLeader)()
}

// returningHoldings leaves out the VMs with a refused request, which get no new port.
func (c *contest) returningHoldings() []holding {
	return slices.DeleteFunc(c.holdings(), func(h holding) bool { return h.Part != "" && c.isRefused(h) })
}

// makeTypos makes each typo, some on top of another, and corrects it.
func (c *contest) makeTypos() []holding {
	const selector = "namespaceSelector: {}"
	typos := []typo{
		{selector, "namespaceSelector: {matchLabels: {tema: x}}", false},
		{selector, "namespaceSelector: {matchLabels: {team: " + drawOne(c, rivalTeams...) + "}}", false},
		{"10.10.0.0/16", "10.11.0.0/16", false},
		{"198.18.0.", "198.19.0.", false},
		{officeGrants, "", false},
		{"203.0.113.", "203.0.131.", true},
		{"198.51.100.", "198.51.10.", true},
		{"external: true", "external: false", true},
	}
	want := slices.DeleteFunc(c.returningHoldings(), c.awaitsOwnAddress)
	for _, i := range c.random.Perm(len(typos)) {
		made := []typo{typos[i], drawOne(c, typos...)}[:1+c.random.IntN(2)]
		c.t.Log("TYPOS:", made)
		for _, version := range [][]typo{made, nil} {
			if slices.ContainsFunc(made, func(x typo) bool { return x.isImmutable }) {
				c.deleteProviders()
			}
			c.applyProviders(version...)
			drawOne(c, c.converge, c.changeLeader)()
			c.endReturnPeriod()
			c.converge()
		}
		c.wantHoldings(want)
	}
	return want
}

// restoreBesideInvalidTemplates starts VMs that are newer than the backup, and breaks the annotations for their next start.
func (c *contest) restoreBesideInvalidTemplates() []holding {
	for _, namespace := range rivalTeams {
		g := guest{name: "later", network: "app"}
		c.apply(namespace, g.machine())
		if p := c.port(namespace, g.name); p != nil {
			c.apply(namespace, g.instance(runningOn("w1", p.MAC.String())))
			g.meta = drawOne(c, requesting("app", "10.10.0.300"), `annotations: {interfaces: '[{"network":"app",}]'}`)
			c.apply(namespace, g.machine())
		}
	}
	c.converge()
	want := c.settledHoldings()
	c.replaceStore(drawOne(c, c.backups...))
	c.wantHoldings(want)
	for _, namespace := range rivalTeams {
		c.delete(source.Instances, namespace+"/later")
		c.delete(source.Machines, namespace+"/later")
	}
	return slices.DeleteFunc(want, func(h holding) bool { return h.Name == "later" })
}

// sometimes returns a text or nothing.
func (c *contest) sometimes(format string, args ...any) string {
	return drawOne(c, "", fmt.Sprintf(format, args...))
}

// drawMAC returns a MAC that is often in use.
func (c *contest) drawMAC() string {
	return drawOne(c, macOf(1), macOf(2), drawOne(c, append(c.db.Snapshot().Keys(model.KindPort), macOf(3))...))
}

// drawFirewall returns a VM that asks for what its partner and its rivals do.
func (c *contest) drawFirewall() string {
	network := drawOne(c, "app", "office", "office")
	asks := virtualMAC
	if network == "office" {
		asks += fmt.Sprintf(`,"allowedAddresses":[%q]`, drawOne(c, "198.51.100.20", "198.51.100.20", "198.51.100.102", "10.77.0.0/24", "10.77.0.0/25"))
	}
	return vmYAML(drawOne(c, "fw1", "fw2"), network, 10+c.random.IntN(80), asks)
}

func (c *contest) drawVM() string {
	if c.random.IntN(3) == 0 {
		return stoppedYAML(drawOne(c, "a", "b"), drawOne(c, "app", "office"))
	}
	return drawOne(c, c.drawFirewall(), c.drawFirewall(),
		instanceYAML("c", "office", c.drawMAC(), true, addressAnnotation("office", fmt.Sprint("198.51.100.", 100+c.random.IntN(3)))),
		hypervisorYAML("app", 10+c.random.IntN(80), `["`+c.drawMAC()+`"]`),
		instanceYAML("hyper", "app", c.drawMAC(), true, webLabel))
}

// drawLeaf returns an object on which no value of another depends.
func (c *contest) drawLeaf() string {
	address := drawOne(c, "198.18.0.10", "198.18.0.11", "203.0.113.100")
	return drawOne(c, c.drawVM(), c.drawVM(),
		teamYAML(team.KindFloatingIP, drawOne(c, "x", "y"), "{vm: "+drawOne(c, "a", "b", "hyper")+c.sometimes(", externalAddress: %s", address)+"}"),
		serviceYAML("web", c.sometimes("kvnet.io/share-address: router"), "selector: {app: web}, ports: [{port: 80}]"+c.sometimes(", loadBalancerIP: %s", address)))
}

func (c *contest) drawNetwork() string {
	return teamYAML(team.KindNetwork, "app", fmt.Sprintf("{cidr: 10.10.%d.0/29, cidr6From: outside}", c.random.IntN(2)))
}

func (c *contest) drawRouter() string {
	return teamYAML(team.KindRouter, "edge",
		"{networks: [app], external: outside, routeExternal: true"+c.sometimes(", externalAddress: 203.0.113.10%d", c.random.IntN(4))+"}")
}

// isRefused reports whether the holder of a value has asked for another one in vain.
func (c *contest) isRefused(h holding) bool {
	subjects := []subject{{model.KindPort, h.Path()}, {model.Kind(strings.TrimSuffix(h.Kind, "."+team.Group)), h.Path()}}
	if team.SharesAddress(source.TeamObject(c.latest().ByUID(source.TeamKinds[team.KindService], h.UID))) {
		subjects = append(subjects, subject{model.Kind(team.KindRouter), h.Namespace + "/edge"})
	}
	return slices.ContainsFunc(subjects, func(x subject) bool {
		why := fmt.Sprint(c.errs[x])
		return strings.Contains(why, "in use") || strings.Contains(why, "are taken")
	})
}

// awaitsOwnAddress reports whether a Service shares an address only because the pool is full. A mistyped pool has one for it.
func (c *contest) awaitsOwnAddress(h holding) bool {
	why := fmt.Sprint(c.errs[subject{model.Kind(team.KindService), h.Path()}])
	return h.Kind == team.KindService.Origin() && strings.Contains(why, "all addresses in the floatingPool")
}

// settledHoldings leaves out the objects that move on as soon as another gives up its value.
func (c *contest) settledHoldings() []holding { return slices.DeleteFunc(c.holdings(), c.isRefused) }

// change has a team apply an object, delete it, or create it again.
func (c *contest) change(text string) {
	o := manifestIn(c.t, drawOne(c, rivalTeams...), text)[0]
	isLeaf := o.Name != "app" && o.Name != "edge"
	want := slices.DeleteFunc(c.settledHoldings(), func(h holding) bool { return h.Namespace == o.Namespace && (h.Name == o.Name || !isLeaf) })
	deletes := c.random.IntN(3) > 0
	applies := !deletes || !isLeaf || c.random.IntN(3) > 0
	c.t.Logf("%s: delete %t, apply %t: %s", o, deletes, applies, strings.Join(strings.Fields(text), " "))
	if deletes {
		c.delete(o.Kind, o.Path())
		c.converge()
	}
	if applies {
		c.set(o)
		c.converge()
	}
	c.wantHoldings(want)
}

// rollBackKubernetes makes changes that only the store remembers. It returns the values of the other objects.
func (c *contest) rollBackKubernetes() []holding {
	rollBack := c.backUpKubernetes()
	for range 8 {
		c.change(c.drawLeaf())
	}
	want := c.settledHoldings()
	c.backups = [][]byte{c.backUp()}
	unchanged := rollBack()
	return slices.DeleteFunc(want, func(h holding) bool { return !unchanged[h.UID] })
}

// disasters return the values that must have lasted.
func (c *contest) disasters() map[string]func() []holding {
	keepsAll := func(disaster func()) func() []holding {
		return func() []holding {
			want := c.holdings()
			disaster()
			return want
		}
	}
	rebuilds := func(disaster func()) func() []holding {
		return func() []holding { return withoutZones(keepsAll(disaster)()) }
	}
	return map[string]func() []holding{
		"a new leader":    keepsAll(c.changeLeader),
		"an empty store":  rebuilds(func() { c.replaceStore(nil) }),
		"an old backup":   keepsAll(func() { c.replaceStore(drawOne(c, c.backups...)) }),
		"the last backup": keepsAll(func() { c.replaceStore(c.backups[len(c.backups)-1]) }),
		"a leader that fails during a restore": keepsAll(func() {
			c.openStore(drawOne(c, c.backups...))
			c.leadFor(c.random.IntN(12))
			c.changeLeader()
		}),
		"an old Kubernetes": func() []holding {
			want := c.rollBackKubernetes()
			c.changeLeader()
			return want
		},
		"a Kubernetes that is older than the backup": func() []holding {
			want := c.rollBackKubernetes()
			c.replaceStore(c.backups[0])
			return want
		},
		"deleted ProviderNetworks": func() []holding {
			want := c.returningHoldings()
			c.deleteProviders()
			c.applyProviders()
			c.endReturnPeriod()
			return want
		},
		"a mistyped floatingPool and an empty store": func() []holding {
			want := slices.DeleteFunc(withoutZones(c.holdings()), c.awaitsOwnAddress)
			c.applyProviders(typo{right: contestFloatingPool, wrong: c.sometimes("floatingPool: {start: 198.19.0.10, end: 198.19.0.10}")})
			c.replaceStore(nil)
			c.applyProviders()
			c.endReturnPeriod()
			return want
		},
		"typos in ProviderNetworks":      c.makeTypos,
		"a backup and invalid templates": c.restoreBesideInvalidTemplates,
		"a backup and failing lists": keepsAll(func() {
			c.openStore(drawOne(c, c.backups...))
			c.leadWithoutList(drawOne(c, source.Kinds...), http.StatusServiceUnavailable)
			c.leadWithoutList(drawOne(c, source.PortViews, source.TeamKinds[team.KindFloatingIP], source.TeamKinds[team.KindProviderNetwork]), http.StatusForbidden)
			c.changeLeader()
		}),
	}
}

func TestEveryValueKeepsItsOwner(t *testing.T) {
	rounds := 4
	if testing.Short() {
		rounds = 1
	}
	c := &contest{restoreLab: newRestoreLab(t), random: rand.New(rand.NewPCG(testseed.Get(t), 0))}
	c.holdDowns = true
	c.oneWriter = testing.Short() // the long run looks for races between the writers instead
	c.drawZone = func() uint16 { return uint16(1 + c.random.IntN(7)) }
	c.replaceStore(nil)
	c.applyProviders()
	for _, name := range rivalTeams {
		c.apply("", namespaceYAML(name, "{team: "+name+"}"))
		c.apply(name, c.drawNetwork(), c.drawRouter())
		for range 8 {
			c.apply(name, c.drawLeaf())
		}
	}
	c.converge()
	disasters := c.disasters()
	names := slices.Repeat(slices.Sorted(maps.Keys(disasters)), rounds)
	for _, i := range c.random.Perm(len(names)) {
		c.backups = append(c.backups, c.backUp())
		c.change(drawOne(c, c.drawNetwork(), c.drawRouter()))
		for range 8 {
			c.change(c.drawLeaf())
		}
		t.Log("DISASTER:", names[i])
		before := c.holdings()
		settled := c.settledHoldings()
		want := disasters[names[i]]()
		c.converge()
		// Only its leader keeps a MAC for a VM without a port, so the next one may grant a request for it.
		c.wantHoldings(slices.DeleteFunc(want, func(h holding) bool {
			return h.Part != "" && slices.Contains(before, h) && !slices.Contains(settled, h) && !c.isRefused(h)
		}))
	}
}
