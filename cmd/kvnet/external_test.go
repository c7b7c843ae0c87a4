package main

import (
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"                //nolint:depguard // the test creates its accounts
	"go.etcd.io/etcd/server/v3/embed"                   //nolint:depguard // the test runs one that is no part of kvnet
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client" //nolint:depguard // likewise
	"golang.org/x/crypto/bcrypt"

	"kvnet/cmd/internal/usage"
	"kvnet/internal/test/tlstest"
)

// externalEtcd runs an etcd that is no part of kvnet, and returns its URL.
func externalEtcd(t *testing.T) string {
	t.Helper()
	return "http://" + startEtcd(t, func(*embed.Config) {}).Clients[0].Addr().String()
}

// startEtcd runs an etcd until the test ends.
func startEtcd(t *testing.T, change func(*embed.Config)) *embed.Etcd {
	t.Helper()
	cfg := embed.NewConfig()
	cfg.Dir = filepath.Join(t.TempDir(), "etcd")
	free := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = free, free
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = free, free
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	cfg.LogLevel = "fatal"
	change(cfg)
	e, err := embed.StartEtcd(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.Close)
	select {
	case <-e.Server.ReadyNotify():
	case <-time.After(20 * time.Second):
		t.Fatal("etcd is not ready")
	}
	return e
}

// threeSharing starts three servers on an external store, and waits for them.
func threeSharing(t *testing.T, endpoint string) ([]*process, []string) {
	t.Helper()
	servers := []*process{newProcess(t, "a"), newProcess(t, "b"), newProcess(t, "c")}
	args := []string{"--store-endpoints", endpoint, "--gossip-key-file", keyFile(t, 7), "--bootstrap-expect", "3"}
	for _, p := range servers {
		args = append(args, "--join", p.gossipListen)
	}
	for _, p := range servers {
		p.run(args...)
	}
	for _, p := range servers {
		p.ready()
	}
	return servers, args
}

func TestServersShareAnExternalStore(t *testing.T) {
	t.Setenv("KVNET_PASSWORD", "rocks")
	servers, args := threeSharing(t, externalEtcd(t))
	leader := agreed(t, servers, 3, "")

	at := []string{"--url", "http://" + without(servers, leader)[0].restListen}
	out, err := kvnet(t, append([]string{"cluster", "members"}, at...)...)
	if err != nil || strings.Count(out, "alive") != 3 || strings.Count(out, "leader") != 1 || strings.Count(out, "follower") != 2 {
		t.Errorf("members: %v\n%s", err, out)
	}
	for _, command := range [][]string{{"cluster", "remove", leader.name}, {"cluster", "backup", filepath.Join(t.TempDir(), "backup")}} {
		if out, err := kvnet(t, append(command, at...)...); err == nil || !strings.Contains(err.Error(), "external etcd cluster") {
			t.Errorf("%s: %q, %v", command, out, err)
		}
	}
	// Nobody takes the lead from another in turn. (While they get to know each other
	// it may pass on once.)
	leader = agreed(t, servers, 3, "")
	_, term := leader.leader(3)
	_, last, _ := passOn(t, servers, args, leader)
	if _, now := last.leader(3); now != term+2 {
		t.Errorf("term %d after %d and two changes: the lead went from hand to hand", now, term)
	}
	// What only the leader can do works on the leader.
	if code, body := call(t, last.config, http.MethodPost, "/kvnet/v1/cluster/raise-epoch", ""); code != http.StatusOK {
		t.Errorf("raise the epoch: %d %s", code, body)
	}
}

// Servers on one external store that nobody told of each other must not take the lead
// from each other in turn: the one that was started last has it.
func TestServersThatDoNotKnowEachOtherDoNotFight(t *testing.T) {
	store := externalEtcd(t)
	a, b := newProcess(t, "a"), newProcess(t, "b")
	for _, p := range []*process{a, b} {
		p.run("--store-endpoints", store)
		p.ready()
		eventually(t, p.name+" leads", func() bool { name, _ := p.leader(1); return name == p.name })
	}
	eventually(t, "a has lost the lead", func() bool {
		m := a.members()
		return len(m) == 1 && !m[0].Leader && m[0].Term == 2
	})
	eventually(t, "a says why it does not lead", func() bool {
		return strings.Contains(a.log.String(), "an unknown server is the leader")
	})
	for i := range 30 {
		a.write(fmt.Sprint("a", i))
		b.write(fmt.Sprint("b", i))
	}
	if name, term := b.leader(1); name != "b" || term != 2 {
		t.Errorf("%q leads under term %d", name, term)
	}
	if err := a.end(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
}

const etcdPassword = "open-sesame"

// securedEtcd runs an etcd that requires a client certificate of ca, and returns its URL.
// The user kvnet may read and write below /kvnet/.
func securedEtcd(t *testing.T, ca *tlstest.CA) string {
	t.Helper()
	files := tlstest.NewFiles(t, ca.Issue("etcd"), ca)
	endpoint := url.URL{Scheme: "https", Host: freePort(t)}
	admin := v3client.New(startEtcd(t, func(c *embed.Config) {
		c.ListenClientUrls, c.AdvertiseClientUrls = []url.URL{endpoint}, []url.URL{endpoint}
		c.ClientTLSInfo.CertFile, c.ClientTLSInfo.KeyFile = files.Cert, files.Key
		c.ClientTLSInfo.TrustedCAFile, c.ClientTLSInfo.ClientCertAuth = files.CA, true
		c.BcryptCost = uint(bcrypt.MinCost)
	}).Server)
	defer admin.Close()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	for _, name := range []string{"root", "kvnet"} {
		must(admin.UserAdd(ctx, name, etcdPassword))
		must(admin.RoleAdd(ctx, name))
		must(admin.UserGrantRole(ctx, name, name))
	}
	must(admin.RoleGrantPermission(ctx, "kvnet", "/kvnet/", clientv3.GetPrefixRangeEnd("/kvnet/"), clientv3.PermissionType(clientv3.PermReadWrite)))
	must(admin.AuthEnable(ctx))
	return endpoint.String()
}

func TestAServerAuthenticatesToAnExternalStore(t *testing.T) {
	ca := tlstest.NewCA(t)
	endpoint, files := securedEtcd(t, ca), tlstest.NewFiles(t, ca.Issue("client"), ca)
	args := func(password string) []string {
		return []string{
			"--store-endpoints", strings.Replace(endpoint, "://", "://ignored:"+etcdPassword+"@", 1), "--log-level", "debug",
			"--store-cert", files.Cert, "--store-key", files.Key, "--store-ca", files.CA,
			"--store-user", "kvnet", "--store-password-file", file(t, password),
		}
	}
	c := start(t, t.TempDir(), args(etcdPassword+"\r\n")...)
	p := &process{config: c, t: t}
	agreed(t, []*process{p}, 1, "")
	p.write("net")
	p.sees("net")
	if code, body := call(t, c, http.MethodPost, "/kvnet/v1/internals", ""); code != http.StatusOK || strings.Contains(body, etcdPassword) {
		t.Errorf("the settings and the log must be shown without the password: %d %s", code, body)
	}

	log, err := kvnet(t, newConfig(t, "other", t.TempDir()).commandLine(args("not-"+etcdPassword)...)...)
	if err == nil || !strings.Contains(err.Error(), "authentication failed") || strings.Contains(log+err.Error(), etcdPassword) {
		t.Errorf("with a wrong password: %v\n%s", err, log)
	}
}

func TestBadCredentialsForAnExternalStoreNameTheirFlag(t *testing.T) {
	const secure = "--store-endpoints https://127.0.0.1:1"
	const login = secure + " --store-user u --store-password-file "
	text, missing := file(t, etcdPassword), filepath.Join(t.TempDir(), "missing")
	for _, c := range []struct{ args, want string }{
		{"--store-cert c --store-key k", "--store-cert needs --store-endpoints"},
		{"--store-ca a", "--store-ca needs --store-endpoints"},
		{"--store-user u --store-password-file p", "--store-user needs --store-endpoints"},
		{"--store-endpoints u:" + etcdPassword + "@127.0.0.1:1", "--store-endpoints: "},
		{secure + ",http://127.0.0.1:2 --store-ca a", "--store-ca needs https://"},
		{secure + " --store-cert c", "--store-cert and --store-key"},
		{secure + " --store-key k", "--store-cert and --store-key"},
		{secure + " --store-user u", "--store-user and --store-password-file"},
		{secure + " --store-password-file p", "--store-user and --store-password-file"},
		{secure + " --store-cert " + text + " --store-key " + text, "--store-cert, --store-key: "},
		{secure + " --store-ca " + text, "--store-ca: "},
		{secure + " --store-ca " + missing, "--store-ca: "},
		{login + missing, "--store-password-file: "},
		{login + file(t, "\n"), "one line"},
		{login + file(t, "u\n"+etcdPassword), "one line"},
		{login + file(t, strings.Repeat(etcdPassword, 1000)), "larger than"},
	} {
		_, err := loaded(t, strings.Fields(c.args)...)
		if usage.ExitCode(err) != 2 || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), etcdPassword) {
			t.Errorf("%s: error %v, want %q and no password", c.args, err, c.want)
		}
	}
}

func TestAServerLeadsOnAnExternalStoreThatWasMarkedAsRestored(t *testing.T) {
	t.Parallel()
	endpoint := externalEtcd(t)
	if _, err := kvnet(t, "cluster", "mark-restored", "--store-endpoints", endpoint); err == nil || !strings.Contains(err.Error(), "no data of kvnet") {
		t.Fatalf("for an etcd that kvnet has never used: %v", err)
	}
	t.Run("before the restore", func(t *testing.T) {
		c := start(t, t.TempDir(), "--store-endpoints", endpoint)
		if code, body := call(t, c, http.MethodPost, "/onos/kubevirtnetworking/router", `{"name":"r","mac":"02:00:00:00:00:01"}`); code != http.StatusCreated {
			t.Fatalf("%d %s", code, body)
		}
	})
	if out, err := kvnet(t, "cluster", "mark-restored", "--store-endpoints", endpoint); err != nil || !strings.Contains(out, "Start the servers") {
		t.Fatalf("%s: %v", out, err)
	}
	c := start(t, t.TempDir(), "--store-endpoints", endpoint)
	eventually(t, "it leads", func() bool {
		code, _ := call(t, c, http.MethodGet, "/kvnet/v1/flows", "")
		return code == http.StatusOK
	})
	if code, body := call(t, c, http.MethodGet, "/onos/kubevirtnetworking/router/r", ""); code != http.StatusOK {
		t.Errorf("the router: %d %s", code, body)
	}
}
