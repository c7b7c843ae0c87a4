package writes

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed" //nolint:depguard // it is the external etcd that the servers use
	"go.uber.org/zap"

	"kvnet/integration/internal/testapi"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/server/servertest"
)

// cluster is three servers without nodes, and the Kubernetes that they watch.
type cluster struct {
	t          *testing.T
	servers    []*server.Server
	kubernetes *testapi.Server
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startCluster starts the servers with an embedded store, or with the external one at an endpoint.
func startCluster(t *testing.T, endpoint string) *cluster {
	binary, err := server.Binary()
	must(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	c := &cluster{t: t, kubernetes: testapi.Start(t, listener)}
	store := []string{"--store-election-timeout", "2s"}
	if endpoint != "" {
		store = []string{"--store-endpoints", endpoint}
	}
	for i := range 3 {
		s, err := server.New(server.Config{Binary: binary, Dir: t.TempDir(), Name: fmt.Sprint("s", i), SecurityGroups: server.Default})
		must(t, err)
		c.servers = append(c.servers, s)
		s.Args = append([]string{"--kubeconfig", c.kubernetes.Kubeconfig, "--bootstrap-expect", "3", "--join", c.servers[0].Gossip}, store...)
		must(t, s.Launch())
		t.Cleanup(func() {
			must(t, s.Kill())
			must(t, s.CheckLog())
		})
	}
	for _, s := range c.servers {
		must(t, s.WaitReady(t.Context()))
	}
	return c
}

// startEtcd returns the endpoint of an etcd that allows 128 operations in a transaction, as it does by default.
func startEtcd(t *testing.T) string {
	peer, client := url.URL{Scheme: "http", Host: servertest.FreePort(t)}, url.URL{Scheme: "http", Host: servertest.FreePort(t)}
	c := embed.NewConfig()
	c.Dir = t.TempDir()
	c.MaxTxnOps = 128
	c.UnsafeNoFsync = true
	c.ListenPeerUrls, c.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
	c.ListenClientUrls, c.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
	c.InitialCluster = c.InitialClusterFromName(c.Name)
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	etcd, err := embed.StartEtcd(c)
	must(t, err)
	t.Cleanup(etcd.Close)
	select {
	case <-etcd.Server.ReadyNotify():
	case <-time.After(testenv.Timeout):
		t.Fatal("etcd is not ready")
	}
	return client.String()
}

// read returns all objects, with every acknowledged write.
func (c *cluster) read() site {
	var list struct {
		Objects []api.StoredObject `json:"objects"`
	}
	testenv.Eventually(c.t, "a consistent read", func() error {
		return c.servers[0].Read(c.t.Context(), "/kvnet/v1/objects?consistent=true", &list)
	})
	s := site{}
	for _, stored := range list.Objects {
		o, err := decode(model.Kind(stored.Kind), stored.Object)
		must(c.t, err)
		if stored.FromKubernetes {
			model.SetOrigin(o, fromKubernetes)
		}
		s[model.RefOf(o)] = o
	}
	return s
}

// response is what a tenant learns of a command.
type response struct {
	accepted bool
	text     string
}

// request writes or deletes an object by REST.
func (c *cluster) request(s *server.Server, method string, o model.Object) response {
	path := server.ObjectPath(string(o.Kind()), o.Key())
	if method == http.MethodPost {
		path = server.NetworkingPath + "/" + string(o.Kind())
	}
	var status int
	var text []byte
	var err error
	if method == http.MethodDelete {
		status, text, err = s.Do(c.t.Context(), method, path, nil)
	} else {
		status, text, err = s.Do(c.t.Context(), method, path+"?allocate=true", bodyOf(o))
	}
	if err != nil || status >= http.StatusInternalServerError {
		c.t.Errorf("%s %s: %d %s, %v", method, path, status, text, err)
	}
	return response{err == nil && status < http.StatusMultipleChoices, fmt.Sprint(status, " ", string(text))}
}

// run runs a client command on a file with some objects.
func (c *cluster) run(s *server.Server, objects []model.Object, args ...string) response {
	var text []byte
	for _, o := range objects {
		text = fmt.Appendf(text, "---\n%s: [%s]\n", listNames[o.Kind()], bodyOf(o))
	}
	file := filepath.Join(c.t.TempDir(), "objects.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		c.t.Error(err)
	}
	cmd := exec.CommandContext(c.t.Context(), s.Binary, append(args, "-f", file, "--url", "http://"+s.REST)...)
	cmd.Env = append(os.Environ(), "KVNET_PASSWORD=rocks", "GORACE=atexit_sleep_ms=0")
	out, err := cmd.CombinedOutput()
	return response{err == nil, string(out)}
}

var listNames = map[model.Kind]string{
	model.KindNetwork: "networks", model.KindPort: "ports", model.KindRouter: "routers", model.KindFloatingIP: "floating-ips",
	model.KindLoadBalancer: "loadbalancers", model.KindSecurityGroup: "security-groups", model.KindFirewallPolicy: "firewall-policies",
}
