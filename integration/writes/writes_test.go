package writes

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testseed"
	"kvnet/model"
)

func TestAWriteIsAcceptedExactlyIfItsResultHasNoNewDuplicate(t *testing.T) {
	steps := 600
	if testing.Short() {
		steps = 100
	}
	seed := testseed.Get(t)
	t.Run("embedded store", func(t *testing.T) {
		t.Parallel()
		newOracle(startCluster(t, ""), rand.NewPCG(seed, 1)).run(steps)
	})
	t.Run("external etcd", func(t *testing.T) {
		t.Parallel()
		newOracle(startCluster(t, startEtcd(t)), rand.NewPCG(seed, 2)).run(steps)
	})
}

// oracle makes changes, and judges each.
type oracle struct {
	*cluster
	// The drawer's site is what was stored after the last step, and known are its duplicates.
	*drawer
	known duplicates
	judge
	manifests []*manifest
	requests  []*request
	// step describes what is being done, and failures counts the wrong results.
	step     string
	failures int
	// seen counts the outcomes of steps.
	seen map[string]int
}

const maxFailures = 4

func newOracle(c *cluster, seed rand.Source) *oracle {
	o := &oracle{cluster: c, drawer: &drawer{Rand: rand.New(seed), site: site{}}, judge: judge{c.t, map[[sha256.Size]byte]duplicates{}}, manifests: manifests(), seen: map[string]int{}}
	for _, m := range o.manifests {
		o.requests = append(o.requests, m.requests...)
	}
	return o
}

func (o *oracle) fail(format string, args ...any) {
	o.t.Helper()
	o.t.Errorf("%s\n  %s", fmt.Sprintf(format, args...), o.step)
	o.t.Logf("before that step, the objects were:\n%s", o.site)
	if o.failures++; o.failures == maxFailures {
		o.t.FailNow()
	}
}

func (o *oracle) run(steps int) {
	o.populate()
	for range steps {
		switch n := o.IntN(10); {
		case n < 6:
			o.execute(change{commands: []command{o.command()}})
		case n < 8:
			o.execute(o.race())
		default:
			o.execute(change{edits: o.edits()})
		}
	}
	o.t.Log(o.seen)
	for _, outcome := range []string{
		"REST accepted", "REST refused", "apply accepted", "apply refused", "apply --prune accepted", "race refused", "Kubernetes accepted", "Kubernetes refused",
	} {
		if o.seen[outcome] == 0 {
			o.t.Errorf("no step had the outcome %q", outcome)
		}
	}
}

func (o *oracle) populate() {
	o.step = "the first objects"
	for _, m := range o.manifests {
		o.apply(m, "")
	}
	o.site = o.settle()
	o.known = o.duplicatesOf(o.site)
	if shown := o.known.inRules(); len(shown) > 0 {
		o.t.Fatalf("the first objects have duplicates: %q", shown)
	}
	create := func(tenant string, draw func() model.Object) {
		// A network may be refused, and later draws need the external ones.
		for accepted := o.seen["REST accepted"]; accepted == o.seen["REST accepted"]; {
			o.execute(change{commands: []command{{way: byREST, tenant: tenant, written: []model.Object{draw()}}}})
		}
	}
	for _, id := range externalNetworks {
		create("", func() model.Object { return o.externalNetwork(id) })
	}
	for _, tenant := range tenants {
		for _, name := range networkNames {
			create(tenant, func() model.Object { return o.network(tenant, name) })
		}
	}
}

// change is what happens at one moment.
type change struct {
	commands []command
	edits    []edit
}

// edit gives a request of Kubernetes another value.
type edit struct {
	*request
	next string
}

// race draws writes of different objects that all ask for one address, in either family, and one for each server.
func (o *oracle) race() (c change) {
	o.focus = firstHost + o.IntN(lastHost-firstHost+1)
	defer func() { o.focus = 0 }()
	written := site{}
	for len(c.commands) < len(o.servers) {
		next := command{way: pick(o.drawer, byREST, byREST, byREST, byApply), tenant: pick(o.drawer, tenants...)}
		next.written = o.objects(next.tenant, 1)
		object := next.written[0]
		if addressOf(object) == host(lan, o.focus) && object.Key() != commonName && written[model.RefOf(object)] == nil {
			written = written.with(object)
			c.commands = append(c.commands, next)
		}
	}
	if r := pick(o.drawer, o.requests...); r.variable == "ADDRESS" {
		c.edits = []edit{{r, r.draw(o.drawer)}}
	}
	return c
}

// maxUnmet bounds the requests that wait, because each is judged again after every step.
const maxUnmet = 2

// edits draws one request, or two or three that rotate their values.
func (o *oracle) edits() (edits []edit) {
	first := pick(o.drawer, o.requests...)
	if unmet := o.unmet(o.site); len(unmet) > maxUnmet {
		first = pick(o.drawer, unmet...)
	} else if o.oneIn(2) {
		peers := slices.DeleteFunc(slices.Clone(o.requests), func(r *request) bool { return r.domain != first.domain || r.held(o.site) == "" })
		o.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
		peers = peers[:min(len(peers), 2+o.IntN(2))]
		for i, r := range peers {
			edits = append(edits, edit{r, peers[(i+1)%len(peers)].held(o.site)})
		}
		return edits
	}
	return []edit{{first, first.draw(o.drawer)}}
}

func (o *oracle) unmet(s site) []*request {
	return slices.DeleteFunc(slices.Clone(o.requests), func(r *request) bool { return r.isMet(s) })
}

func (o *oracle) apply(m *manifest, option string) {
	object, err := m.render(option)
	must(o.t, err)
	must(o.t, o.kubernetes.Apply(object))
}

// execute makes a change, waits for Kubernetes, and checks the result.
func (o *oracle) execute(c change) {
	before, waiting := o.site, o.unmet(o.site)
	var steps []string
	var edited []*request
	for _, e := range c.edits {
		e.value = e.next
		edited = append(edited, e.request)
		steps = append(steps, e.String())
	}
	responses := make([]response, len(c.commands))
	var clients sync.WaitGroup
	first := o.IntN(len(o.servers))
	for i, command := range c.commands {
		clients.Go(func() { responses[i] = command.send(o.cluster, o.servers[(first+i)%len(o.servers)], before) })
	}
	for _, r := range edited {
		for _, m := range []*manifest{r.of, pick(o.drawer, o.manifests...)} {
			o.apply(m, pick(o.drawer, m.options...))
		}
	}
	clients.Wait()
	for i, command := range c.commands {
		steps = append(steps, fmt.Sprintf("%s\n    => %s", command, strings.TrimSpace(responses[i].text)))
	}
	o.step = strings.Join(steps, "\n  ")

	// When VMs swap addresses, their FloatingIPs follow together in a later write.
	followers := slices.DeleteFunc(slices.Clone(o.requests), func(r *request) bool { return slices.Contains(edited, r) || slices.Contains(waiting, r) })
	after := o.settle(edited, followers)
	found := o.duplicatesOf(after)
	if shown := found.since(o.known).inRules(); len(shown) > 0 {
		o.fail("a new duplicate was stored: %q", shown)
	}
	o.checkCommands(c.commands, responses, before, after)
	for _, r := range o.requests {
		switch {
		case slices.Contains(edited, r):
			o.seen["Kubernetes "+verdict(r.isMet(after))]++
		case slices.Contains(waiting, r):
		case r.held(after) != r.held(before):
			o.fail("an object that was not edited has lost its value %s: %s", r.held(before), r)
		}
	}
	o.site, o.known = after, found
}

func verdict(accepted bool) string {
	if accepted {
		return "accepted"
	}
	return "refused"
}

// settle waits until Kubernetes has met each request that it can meet: alone, or together with the others of its set or with all.
func (o *oracle) settle(sets ...[]*request) (s site) {
	testenv.Eventually(o.t, "the requests of Kubernetes after\n  "+o.step+"\n", func() error {
		s = o.read()
		unmet := o.unmet(s)
		if len(unmet) == 0 {
			return nil
		}
		groups := [][]*request{unmet}
		for _, set := range sets {
			groups = append(groups, slices.DeleteFunc(slices.Clone(set), func(r *request) bool { return r.isMet(s) }))
		}
		groups = slices.DeleteFunc(groups, func(group []*request) bool { return len(group) < 2 })
		groups = slices.AppendSeq(groups, slices.Chunk(unmet, 1))
		present := o.duplicatesOf(s)
		for _, group := range groups {
			granted, err := grant(s, group)
			if err != nil {
				return err
			}
			if len(o.duplicatesOf(granted).since(present)) == 0 {
				return fmt.Errorf("requests are not met although their result has no new duplicate: %q. The objects are:\n%s", group, s)
			}
		}
		return nil
	})
	return s
}

func grant(s site, requests []*request) (site, error) {
	for _, r := range requests {
		if r.value == "" || r.grant(s, r.value) == nil {
			return nil, errors.New("nothing is stored for " + r.String())
		}
		s = s.with(r.grant(s, r.value))
	}
	return s, nil
}

// checkCommands checks that the accepted commands have had their effect, that nothing else has changed, and that each refusal has a reason.
func (o *oracle) checkCommands(commands []command, responses []response, before, after site) {
	want := before
	for i, c := range commands {
		name := string(c.way)
		if len(commands) > 1 {
			name = "race"
		}
		o.seen[name+" "+verdict(responses[i].accepted)]++
		switch {
		case !responses[i].accepted:
			if !o.mayRefuseMeanwhile(c, commands, responses, after) {
				o.fail("a command was refused although its result has no new duplicate")
			}
		case c.namesForeign(before): // it may have left that object alone
			if len(c.written) > 0 {
				o.fail("a file with another tenant's object was accepted")
			}
		default:
			if c.way == byPrune && c.deletesWhatIsNamed(slices.Concat(c.written, c.kept)) {
				o.fail("--prune has deleted what its files name")
			}
			want = c.result(want)
		}
	}
	for _, object := range want.with(after.sorted()...).sorted() {
		ref := model.RefOf(object)
		if ownerOf(object) != fromKubernetes.Kind && !same(withAllocated(want[ref], after[ref]), after[ref]) {
			o.fail("%s of %q is %s, want %s", ref, ownerOf(object), show(after[ref]), show(want[ref]))
		}
	}
}

// mayRefuse reports whether a command has a reason to be refused in a site.
func (o *oracle) mayRefuse(c command, s site) bool {
	result := c.result(s)
	if c.namesForeign(s) || c.movesToForeignNetwork(s) || c.deletesWhatIsNamed(result.sorted()) || c.way == byPrune && c.deletesTarget(result.sorted()) {
		return true
	}
	gained := o.duplicatesOf(result).since(o.duplicatesOf(s))
	if len(gained) > 0 && len(gained.inRules()) == 0 {
		o.seen["refused for a latent duplicate"]++
	}
	return len(gained) > 0
}

// mayRefuseMeanwhile is mayRefuse for each site that a step may have passed through: with or without the writes of Kubernetes,
// and with any of the accepted commands.
func (o *oracle) mayRefuseMeanwhile(c command, all []command, responses []response, after site) bool {
	byKubernetes := slices.DeleteFunc(after.sorted(), func(object model.Object) bool { return ownerOf(object) != fromKubernetes.Kind })
	sites := []site{o.site, after, o.site.with(byKubernetes...)}
	for i, other := range all {
		if !responses[i].accepted {
			continue
		}
		for _, s := range slices.Clone(sites) {
			sites = append(sites, other.result(s))
		}
	}
	return slices.ContainsFunc(sites, func(s site) bool { return o.mayRefuse(c, s) })
}

// withAllocated returns a written object with the address that was allocated for it. Both may be nil.
func withAllocated(written, stored model.Object) model.Object {
	if stored == nil || !isAllocated(addressOf(written)) {
		return written
	}
	ip := addressOf(stored)
	written = clone(written)
	switch o := written.(type) {
	case *model.Port:
		o.IP = ip
	case *model.Router:
		o.External = &model.External{NetworkID: o.External.NetworkID, IPText: ip.String(), IP6: o.External.IP6}
	case *model.FloatingIP:
		o.FloatingIP = ip
	case *model.LoadBalancer:
		o.VIP = ip
	}
	return written
}

func show(o model.Object) string {
	if o == nil {
		return "absent"
	}
	return string(bodyOf(o))
}
