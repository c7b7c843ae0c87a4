package bgp

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/manual"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/northbound/api"
)

const secondServer = "192.0.2.2"

// clusterPeers returns the flags of the manual's two clusters, with the lab's addresses.
func clusterPeers(t *testing.T) (first, second string) {
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("change-me"), 0o600); err != nil {
		t.Fatal(err)
	}
	page := strings.NewReplacer(
		"passwordSecret: {name: fabric, key: password}", "passwordFile: "+password,
		"198.51.100.0/24", "192.0.2.0/24", "192.0.2.11", lab.ServerIP, "10.2.0.0/24", "10.0.0.13/32", "10.0.0.0/24", "10.0.0.8/29",
	).Replace(manual.Task(t, "evpn#with-another-cluster"))
	values := regexp.MustCompile("(?s)\nbgp:\n(.*?)```").FindAllStringSubmatch(page, 2)
	return "--bgp=" + values[0][1], "--bgp=" + values[1][1]
}

// twoClusters has w1 and w2 in the first cluster, and w3 in the second. Each has the network app and a router of its own.
type twoClusters struct {
	*testsite.Site
	second *server.Server
}

var sharedApp = testbed.Network{ID: "app", CIDR: "10.10.0.0/24", Type: model.NetworkVXLAN, MTU: 1400}

func newTwoClusters(t *testing.T) *twoClusters {
	harness.NeedRoot(t)
	firstFlag, secondFlag := clusterPeers(t)
	s := &twoClusters{Site: testsite.NewEmpty(t, harness.Context(t, 10*time.Minute), lab.BareConfig{Workers: 3}, harness.Options{Args: []string{firstFlag}})}
	config := s.Server.Config
	config.Args = slices.Clone(config.Args)
	config.Args[slices.Index(config.Args, firstFlag)] = secondFlag
	config.Dir = filepath.Join(s.Lab.Dir, "second")
	config.Args = append(config.Args, "--openflow-listen=0.0.0.0:6653")
	var err error
	config.NS, err = s.AddServer(s.Ctx, "second", secondServer)
	s.NoError(err)
	s.second = harness.StartServers(s.Ctx, t, config)[0]

	nodes := s.NodeBody().Nodes
	for i, srv := range []*server.Server{s.Server, s.second} {
		own := lab.NodeBody{Nodes: nodes[2*i : 2+i]}
		s.NoError(srv.Write(s.Ctx, http.MethodPost, server.NodePath, own))
		for _, n := range own.Nodes {
			s.NoError(testbed.WaitComplete(s.Ctx, srv, n.Hostname))
		}
		network := sharedApp
		network.Segment = uint32(100 + i)
		body := network.Body()
		body["evpn"], body["dedicatedBridge"] = testbed.Object{"vni": redVNI}, false
		s.create(srv, "network", body)
		s.create(srv, "router", testbed.Object{"name": "edge", "mac": routerMACOf(i), "internal": []string{"app"}})
	}
	return s
}

func routerMACOf(cluster int) string { return fmt.Sprint("02:00:00:00:aa:0", cluster) }

func (s *twoClusters) create(srv *server.Server, kind string, body testbed.Object) {
	s.T.Helper()
	s.NoError(srv.Write(s.Ctx, http.MethodPost, server.NetworkingPath+"/"+kind, body))
}

// guest creates a port in a cluster, and returns its guest.
func (s *twoClusters) guest(srv *server.Server, name string, host int) lab.HostConfig {
	c := sharedApp.Guest(name, fmt.Sprintf("02:00:00:00:00:%02x", host), sharedApp.Address(host).String())
	c.InterfaceID = name
	s.create(srv, "port", testbed.PortBody(name, "app", c.MAC, sharedApp.Address(host).String(), ""))
	return c
}

func TestAVMMovesLiveBetweenTwoClusters(t *testing.T) {
	testenv.Repeat(t, testenv.KernelDatapath)
	t.Parallel()
	s := newTwoClusters(t)
	clients := []*lab.Host{s.PlugVM(s.Ctx, "w1", lab.BrInt, s.guest(s.Server, "here", 11)), s.PlugVM(s.Ctx, "w3", lab.BrInt, s.guest(s.second, "there", 12))}
	guest := s.guest(s.Server, "mobile", 20)
	mac, err := model.ParseMAC(guest.MAC)
	s.NoError(err)
	vm, err := s.AddMobile(s.Ctx, guest)
	s.NoError(err)
	service := harness.ServeTCP(t, vm.NS, netip.AddrPortFrom(sharedApp.Address(20), servicePort))
	_, err = vm.Plug(s.Ctx, s.Node("w2"), lab.BrInt)
	s.NoError(err)
	s.NoError(vm.Run(s.Ctx, s.Node("w2")))
	connections := []*probe.Connection{s.Dial(clients[0], service.Address), s.Dial(clients[1], service.Address)}
	s.guest(s.second, "mobile", 20)

	expectAlive := func(when string) {
		for i, c := range connections {
			if err := c.Echo("ping", harness.Timeout); err != nil {
				t.Fatalf("the connection of %s, %s: %v", clients[i].Name, when, err)
			}
		}
	}
	move := func(from, to string, source, target *server.Server, routerMAC string) {
		waitRoute(s.Site, target, redVNI, mac, api.EVPNRouteLearned)
		_, err := vm.Plug(s.Ctx, s.Node(to), lab.BrInt)
		s.NoError(err)
		s.Eventually("the port is bound on "+to, func() error {
			out, _ := s.Client(target, "describe", "port", guest.MAC).CombinedOutput()
			return testsite.Contains(string(out), "is behind VTEP", to)
		})
		expectAlive("beside the idle interface on " + to)

		s.Eventually("the VM runs on "+to, func() error { // a hypervisor repeats its announcement
			s.NoError(vm.Run(s.Ctx, s.Node(to)))
			out, _ := s.Client(target, "get", "evpn-routes").CombinedOutput()
			if !regexp.MustCompile(guest.MAC + ".*Local").Match(out) {
				return fmt.Errorf("the routes are\n%s", out)
			}
			return nil
		})
		s.NoError(vm.Unplug(s.Ctx, s.Node(from)))
		waitRoute(s.Site, source, redVNI, mac, api.EVPNRouteLearned)
		expectAlive("on " + to)
		s.Eventually("the guest uses the gateway of "+to, func() error {
			out, err := vm.Command(s.Ctx, "ip", "neighbour", "show", sharedApp.Address(1).String()).Output()
			s.NoError(err)
			return testsite.Contains(string(out), routerMAC)
		})
	}
	s.NoError(vm.IP(s.Ctx, "neighbour", "replace", sharedApp.Address(1).String(), "lladdr", routerMACOf(0), "dev", "eth0", "nud", "reachable"))
	move("w2", "w3", s.Server, s.second, routerMACOf(1))
	move("w3", "w2", s.second, s.Server, routerMACOf(0))
}
