package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"sync"
	"testing"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// through runs a command by a proxy. intercept sees each request first, and reports whether it has responded.
func (l *liveServer) through(intercept func(http.ResponseWriter, *http.Request) bool, cmd command) command {
	target, err := url.Parse(l.admin.URL)
	l.check(err)
	forward := httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !intercept(w, r) {
			forward.ServeHTTP(w, r)
		}
	}))
	l.t.Cleanup(proxy.Close)
	return func(s Session) error {
		s.Client.URL = proxy.URL
		return cmd(s)
	}
}

func TestAnApplyThatLosesADefaultIDPlansAgain(t *testing.T) {
	t.Parallel()
	const (
		group     = "security-groups: [{name: red/new}]\n"
		both      = "^security-group/red/new created\n(Warning.*\n)*floating-ip/red/web created\n$"
		byAddress = "floating-ips: [{floatingIp: 192.0.2.77, routerName: %s/edge}]"
	)
	create, err := client.FloatingIPs.CreateRequest(&api.FloatingIP{})
	if err != nil {
		t.Fatal(err)
	}
	blue, red := webBehind("blue/edge"), webBehind("red/edge")
	for name, c := range map[string]struct{ before, blue, red, want, stored string }{
		"at its only write": {create.Path, blue, red, "^(Warning.*\n)*floating-ip/red/web created\n$", "red/web>red/edge web>blue/edge"},
		"at the dry run":    {dryRunPath, blue, group + red, both, "red/web>red/edge web>blue/edge"},
		"after a write":     {create.Path, blue, group + red, both, "red/web>red/edge web>blue/edge"},
		"but not a written id": {create.Path, blue, "floating-ips: [{id: web, routerName: red/edge}]",
			"web already exists; nothing was changed$", "web>blue/edge"},
		"and fails after a write": {create.Path, fmt.Sprintf(byAddress, "blue"), group + fmt.Sprintf(byAddress, "red"),
			"^security-group/red/new created\nerror: .*if that one is meant$", "192.0.2.77>blue/edge"},
	} {
		t.Run(name, func(t *testing.T) {
			l := startTenants(t)
			var once sync.Once
			l.expect(l.through(func(_ http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodPost && strings.HasPrefix(c.before, r.URL.Path) {
					once.Do(func() { l.expect(l.apply(c.blue), "created") })
				}
				return false
			}, l.apply(c.red)), c.want)
			l.expectFloatingIPs(strings.Fields(c.stored)...)
		})
	}
}

func TestAnApplyThatKeepsLosingItsIDGivesUp(t *testing.T) {
	l := startTenants(t)
	l.expect(l.apply(webBehind("blue/edge")), "created")
	staleList := func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet || !strings.HasPrefix(path.Base(r.URL.Path), "floating") {
			return false
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{%q: []}`, client.FloatingIPs.Wrapper)
		return true
	}
	l.expect(l.through(staleList, l.apply(webBehind("red/edge"))), "nothing was changed\n.*apply the file again$")
}
