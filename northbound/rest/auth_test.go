package rest

import (
	"encoding/base64"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"kvnet/northbound/rest/gate"
	"kvnet/northbound/rest/internal/userstest"
)

func basic(name, password string) map[string]string {
	return map[string]string{"Authorization": "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))}
}

func TestRolesOfUsersFileAndItsChanges(t *testing.T) {
	t.Parallel()
	users := filepath.Join(t.TempDir(), "users")
	userstest.Write(t, users, "reader:"+userstest.Hash(t, "r")+":viewer", "boss:"+userstest.Hash(t, "b")+":admin")
	l := newLab(t, func(c *Config) { c.Accounts.UsersFile = users })
	status := func(method, path, name, password string) int {
		return l.send(method, path, basic(name, password), nil).status
	}
	for _, c := range []struct {
		method, path, name, password string
		want                         int
	}{
		{"GET", networksPath, "reader", "r", 200},
		{"DELETE", networksPath + "/x", "reader", "r", 403},
		{"GET", networksPath, "boss", "b", 200}, // admin includes viewer
		{"DELETE", networksPath + "/x", "boss", "b", 400},
		{"GET", networksPath, "boss", "r", 401},
		{"GET", networksPath, "nobody", "r", 401},
		{"GET", networksPath, "onos", "rocks", 401},
		{"GET", "/livez", "nobody", "x", 200},
	} {
		if got := status(c.method, c.path, c.name, c.password); got != c.want {
			t.Errorf("%s %s as %s:%s: %d, want %d", c.method, c.path, c.name, c.password, got, c.want)
		}
	}
	userstest.Write(t, users, "reader:"+userstest.Hash(t, "new")+":viewer")
	if a, b, c := status("GET", networksPath, "reader", "r"), status("GET", networksPath, "reader", "new"), status("GET", networksPath, "boss", "b"); a != 401 || b != 200 || c != 401 {
		t.Errorf("after the change: old password %d, new one %d, removed account %d", a, b, c)
	}
	userstest.Write(t, users, "broken")
	if got := status("GET", networksPath, "reader", "new"); got != 200 {
		t.Errorf("after a broken change: %d, want 200", got)
	}
	if err := os.Remove(users); err != nil {
		t.Fatal(err)
	}
	if got := status("GET", networksPath, "reader", "new"); got != 200 {
		t.Errorf("without the file: %d, want 200", got)
	}
	userstest.Write(t, users, "boss:"+userstest.Hash(t, "b2")+":admin")
	if a, b := status("GET", networksPath, "reader", "new"), status("GET", networksPath, "boss", "b2"); a != 401 || b != 200 {
		t.Errorf("after the file came back: %d %d", a, b)
	}
}

// After DNS rebinding, a browser sends a page's requests to loopback with the page's name as Host.
func TestDefaultAccountsRefuseDomainNames(t *testing.T) {
	t.Parallel()
	users := filepath.Join(t.TempDir(), "users")
	userstest.Write(t, users, "onos:"+userstest.Hash(t, "rocks")+":admin")
	for name, c := range map[string]struct {
		accounts gate.AccountsConfig
		byDomain int
	}{
		"default":    {gate.AccountsConfig{}, 403},
		"allowed":    {gate.AccountsConfig{AllowDefaults: true}, 200},
		"users file": {gate.AccountsConfig{UsersFile: users}, 200},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, func(config *Config) { config.Accounts = c.accounts })
			for host, want := range map[string]int{
				"127.0.0.1:8181": 200, "192.0.2.1": 200, "[::1]:8181": 200, "[::ffff:127.0.0.1]": 200, "localhost:8181": 200, "onos": 200,
				"page.example.net": c.byDomain, "page.example.net:8181": c.byDomain, "127.0.0.1.example.net": c.byDomain, "example.": c.byDomain,
			} {
				for method, path := range map[string]string{"GET": networksPath, "POST": nodesPath + "/init/all"} {
					r := l.send(method, path, map[string]string{"Authorization": adminAuth, "Host": host, "Origin": "http://" + host}, nil)
					if r.status != want || want == 403 && !strings.Contains(string(r.body), "--allow-default-accounts") {
						t.Errorf("%s with Host %s: %d %s, want %d", method, host, r.status, r.body, want)
					}
				}
			}
		})
	}
}

func TestAdminPasswordReplacesTheDefaultAccounts(t *testing.T) {
	t.Parallel()
	password, users := filepath.Join(t.TempDir(), "admin-password"), filepath.Join(t.TempDir(), "users")
	userstest.Write(t, password, "a secret")
	userstest.Write(t, users, "boss:"+userstest.Hash(t, "b")+":admin")
	for name, c := range map[string]struct {
		accounts    gate.AccountsConfig
		admin, onos int
	}{
		"alone":             {gate.AccountsConfig{AdminPasswordFile: password}, 200, 401},
		"with defaults":     {gate.AccountsConfig{AdminPasswordFile: password, AllowDefaults: true}, 200, 200},
		"with a users file": {gate.AccountsConfig{AdminPasswordFile: password, UsersFile: users}, 401, 401},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, func(config *Config) { config.Accounts = c.accounts })
			for login, want := range map[[2]string]int{{"admin", "a secret"}: c.admin, {"admin", ""}: 401, {"onos", "rocks"}: c.onos} {
				if r := l.send("POST", nodesPath+"/init/all", basic(login[0], login[1]), nil); r.status != want {
					t.Errorf("%q: %d, want %d", login, r.status, want)
				}
			}
		})
	}
}

// TestUnknownPathsAskForCredentials: what is not there is told only to those who
// may know.
func TestUnknownPathsAskForCredentials(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for path, want := range map[string]int{
		"/onos": 401, "/onos/": 401, "/onos/x": 401, "/onos/v1/cluster": 401, "/kvnet/v1/flows": 401, "/kvnet/x": 401,
		"/%6Fnos/kubevirtnetworking/network": 401, "/onos/kubevirtnetworking/netw%6Frk/": 401,
		"/onosx": 404, "/x": 404, "/livez": 200, "/readyz": 200, "/livez/": 200,
	} {
		r := l.send("GET", path, nil, nil)
		if r.status != want || r.header.Get("Content-Type") != jsonType {
			t.Errorf("GET %s: %d %q %s, want %d", path, r.status, r.header.Get("Content-Type"), r.body, want)
		}
		if got := r.header.Get("WWW-Authenticate"); (got == `Basic realm="karaf"`) != (want == 401) {
			t.Errorf("GET %s: WWW-Authenticate %q", path, got)
		}
	}
	if r := l.send("POST", "/livez", nil, nil); r.status != 405 || !strings.Contains(r.header.Get("Allow"), "GET") {
		t.Errorf("POST /livez: %d, Allow %q", r.status, r.header.Get("Allow"))
	}
	if r := l.send("PATCH", networksPath, nil, nil); r.status != 401 || r.header.Get("Allow") != "" {
		t.Errorf("PATCH without credentials: %d, Allow %q", r.status, r.header.Get("Allow"))
	}
}

// busyAuthenticator holds the logins of "boss" until release is closed, and then refuses them.
type busyAuthenticator struct {
	authenticator
	waiting, release chan struct{}
}

func (b busyAuthenticator) Request(r *http.Request) (*gate.Account, error) {
	if name, _, _ := r.BasicAuth(); name != "boss" {
		return b.authenticator.Request(r)
	}
	close(b.waiting)
	<-b.release
	return nil, gate.ErrBusy
}

func TestWaitingLoginHoldsNoSlotAndGets503(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(c *Config) { c.Limits.Concurrent = 1 })
	busy := busyAuthenticator{l.server.auth, make(chan struct{}), make(chan struct{})}
	l.server.auth = busy
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(busy.release)
	wg.Go(func() {
		if r := l.send("GET", networksPath, basic("boss", "right"), nil); r.status != 503 || r.header.Get("Retry-After") == "" {
			t.Errorf("while others sign in: %d %s", r.status, r.body)
		}
	})
	<-busy.waiting
	l.must(200, "GET", networksPath, "")
}
