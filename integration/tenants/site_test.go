package tenants

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// Nodes of a site.
const (
	gw1 = lab.Gateway
	w1  = "w1"
	w2  = "w2"
)

// Security groups of a site.
const (
	allowAll    = "all"
	egressOnly  = "egress"
	ingressOnly = "ingress"
)

// timeout bounds the wait for something that must happen.
var timeout = ovs.Patience(harness.Timeout / 2)

// object is a JSON object.
type object = map[string]any

// site is a gateway, two workers and a server, as one test sees them. Subtests share a site, one at
// a time: the userspace datapath loses tunnel packets while an interface is being added. What a
// subtest creates is deleted when it ends.
type site struct {
	*harness.Bare
	*shared
	t *testing.T
}

// shared is the part of a site that outlives a subtest.
type shared struct {
	ctx     context.Context
	client  *http.Client
	ext     *host // the upstream router
	markers []markerPath
	serial  int  // makes names, MACs and segment ids unique
	lastIP  int  // in the external network
	ipv6    bool // see overIPv6

	services    []*probe.Service // those at tcpPort of all hosts
	sourcePorts int              // see newSourcePort
	peers       int              // see connectAnew

	agents      map[string]*harness.Agent
	afterSettle func(*site) // may be nil
}

// markerPath is a client and an echo service on different nodes.
type markerPath struct {
	from *host
	to   netip.AddrPort
}

// newSite builds a site, whose server gets args.
func newSite(t *testing.T, args ...string) *site {
	t.Helper()
	return newSiteOf(t, lab.BareConfig{Gateways: 1, Workers: 2}, args...)
}

// newSiteOf is newSite with other hosts, which include two workers.
func newSiteOf(t *testing.T, hosts lab.BareConfig, args ...string) *site {
	t.Helper()
	return newSiteWith(t, hosts, harness.Options{Args: args})
}

func newSiteWith(t *testing.T, hosts lab.BareConfig, o harness.Options) *site {
	t.Helper()
	o.SecurityGroups = server.Default
	ctx := harness.Context(t, ovs.Patience(50*time.Minute)) // a site serves a whole table, also under the race detector
	b := harness.StartBare(t, ctx, hosts, o)
	s := &site{b, &shared{ctx: ctx}, t}
	s.client = &http.Client{Transport: &http.Transport{DialContext: b.Server.NS.Dial}}
	t.Cleanup(s.client.CloseIdleConnections)
	b.WriteNodes(ctx)
	for _, node := range s.Nodes() {
		s.must(s.Node(node).RevalidateOften(ctx))
	}
	s.ext = s.newHost(s.Lab.Host(lab.External), lab.PeerMAC, lab.PeerIP)
	s.create("network", "external", testbed.External.Body())
	s.addGroup(allowAll, object{"direction": "ingress"}, object{"direction": "egress"})
	s.addGroup(egressOnly, object{"direction": "egress"})
	s.addGroup(ingressOnly, object{"direction": "ingress"})
	s.addMarkers()
	return s
}

// addMarkers adds a tenant whose VMs exchange packets over every link between the nodes.
func (s *site) addMarkers() {
	s.t.Helper()
	echo := func(h *host) netip.AddrPort { return harness.ServeUDP(s.t, h.NS, netip.AddrPortFrom(h.ip, 7)).Address }
	outside := echo(s.ext)
	networks := []*network{s.addNetwork("marker", vxlan, "10.98.0"), s.addNetwork("marker", vlan, "10.99.0")}
	s.addRouter("marker", s.newMAC(), networks...)
	for _, n := range networks {
		a, b := s.addVM("marker", n, w1, 11), s.addVM("marker", n, w2, 12)
		s.markers = append(s.markers, markerPath{a, echo(b)}, markerPath{a, outside}, markerPath{b, outside})
	}
}

// run runs a subtest. Under -short it runs only if short is set.
func (s *site) run(name string, short bool, test func(*site)) {
	s.t.Run(name, func(t *testing.T) {
		harness.LongUnless(t, short)
		test(&site{s.In(t), s.shared, t})
	})
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) eventually(what string, check func() error) {
	s.t.Helper()
	harness.Eventually(s.t, timeout, what, check)
}

func (s *site) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.ctx, d)
	s.t.Cleanup(cancel)
	return ctx
}

// sendMarkers returns when the packets that were sent before have arrived or been dropped. A switch
// serves its interfaces in turn and each in order, so they cannot be behind two round trips over
// every link.
func (s *site) sendMarkers() {
	s.t.Helper()
	for range 2 {
		ovs.WaitForUpcalls()
		for _, m := range s.markers {
			if err := probe.AskUDP(s.within(timeout), m.from.NS, 0, m.to); err != nil {
				s.t.Fatalf("marker from %s: %v", m.from.name, err)
			}
		}
	}
}

// settle waits until all rules are installed and have stopped changing.
func (s *site) settle() {
	s.t.Helper()
	s.WaitSettled(s.ctx, func([]server.Flow) error {
		s.FlushFlowCaches(s.ctx)
		s.sendMarkers()
		return nil
	})
	if s.afterSettle != nil {
		s.afterSettle(s)
	}
}

// response is the response to a REST request.
type response struct {
	status   int
	warnings []string
	body     string
}

func (s *site) request(method, path string, body any) response {
	s.t.Helper()
	var encoded bytes.Buffer
	if body != nil {
		s.must(json.NewEncoder(&encoded).Encode(body))
	}
	request, err := http.NewRequestWithContext(s.within(timeout), method, "http://"+s.REST+path, &encoded)
	s.must(err)
	request.SetBasicAuth("onos", "rocks")
	r, err := s.client.Do(request)
	s.must(err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	s.must(err)
	return response{r.StatusCode, r.Header.Values("Warning"), string(text)}
}

// write sends a request that must succeed, and returns its warnings.
func (s *site) write(method, path string, body any) []string {
	s.t.Helper()
	r := s.request(method, path, body)
	if r.status/100 != 2 {
		s.t.Fatalf("%s %s: %d %s", method, path, r.status, r.body)
	}
	return r.warnings
}

// create creates an object that lasts until the test ends, and returns the warnings.
func (s *site) create(kind, key string, body object) []string {
	s.t.Helper()
	warnings := s.write(http.MethodPost, server.NetworkingPath+"/"+kind, body)
	s.t.Cleanup(func() {
		if r := s.request(http.MethodDelete, server.ObjectPath(kind, key), nil); r.status/100 != 2 && r.status != http.StatusNotFound {
			s.t.Errorf("delete %s %s: %d %s", kind, key, r.status, r.body)
		}
	})
	return warnings
}

// expectWarning checks that one of the warnings contains a text.
func (s *site) expectWarning(what string, warnings []string, text string) {
	s.t.Helper()
	if !slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, text) }) {
		s.t.Errorf("%s: warnings %q, want one that names %s", what, warnings, text)
	}
}

func (s *site) expectNoWarning(what string, warnings []string) {
	s.t.Helper()
	if len(warnings) > 0 {
		s.t.Errorf("%s: warnings %q, want none", what, warnings)
	}
}
