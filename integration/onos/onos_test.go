package onos

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// rollBack stops kvnet and restores the hosts, which must then be as they were under ONOS.
func (s *site) rollBack(want []string) {
	s.t.Helper()
	s.must(s.Stop())
	s.onHosts("restore")
	s.expectState(want)
	s.expectTraffic("after the rollback")
	s.expectONOSAccepted()
}

func TestRollbackAfterStep8(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.expectTraffic("under ONOS's rules")
	before := s.state()
	s.onHosts("save")
	s.adopt()
	s.finish()
	s.Eventually("check passes again, although switches have learned the MACs of its test packets", func() error {
		_, err := s.client("check")
		return err
	})
	s.rollBack(before)
	if testing.Short() {
		return
	}
	// A second attempt, whose kvnet also creates a bridge.
	s.adopt()
	s.finish()
	s.Create(s.ctx, "network", map[string]any{"networkId": "later", "name": "later", "type": "GENEVE", "segmentId": "5", "mtu": 1400,
		"cidr": "10.50.0.0/24", "gatewayIp": "10.50.0.1", "defaultRoute": true, "ipPool": map[string]any{"start": "10.50.0.10", "end": "10.50.0.99"}})
	s.WaitBridge(s.ctx, "w1", "br-int-000005", true)
	s.rollBack(before)
}

func TestRollbackAfterStep7(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t)
	before := s.state()
	s.onHosts("save")
	s.adopt()

	s.WaitInstalled(s.ctx)
	adopted := s.state()
	for command, want := range map[string]string{"restore": "stop all kvnet servers", "save": "kvnet has controlled it already"} {
		if out, err := s.host("w1", command); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s while kvnet runs: %v\n%s\nwant %q", command, err, out, want)
		}
	}
	s.expectState(adopted)

	s.rollBack(before)
	s.onHosts("restore")
	s.expectState(before)
	s.adopt()
}

// The guide of v0.3.0 had users save their rules with ovs-save.
func TestRollbackWithTheRulesSavedForV030(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t)
	page, err := os.ReadFile("../../CHANGELOG.md")
	s.must(err)
	recipe := regexp.MustCompile("(?s)```sh\n(kvnet agent cleanup\n.*?)systemctl restart ovs-vswitchd\n(.*?)```").FindStringSubmatch(string(page))
	if recipe == nil {
		t.Fatal("the page has no such recipe")
	}
	binary, err := server.Binary()
	s.must(err)
	run := func(n *lab.Node, script string) {
		s.shell(n, strings.NewReplacer("/var/tmp/onos", n.Dir, "tcp:192.0.2.1:6653", onosTarget, "kvnet agent cleanup",
			fmt.Sprintf("%s agent cleanup --ovs-run-dir %s --state-dir %[2]s/state", binary, n.Dir)).Replace(script))
	}
	before := s.state()
	for _, node := range s.Nodes() {
		run(s.Node(node), `TMPDIR=/var/tmp/onos /usr/share/openvswitch/scripts/ovs-save save-flows $(ovs-vsctl list-br) | grep -v '^rm ' > /var/tmp/onos/rules.sh`)
	}
	s.adopt()
	s.finish()
	s.must(s.Stop())
	for _, node := range s.Nodes() {
		n := s.Node(node)
		run(n, recipe[1])
		s.must(errors.Join(n.KillSwitch(), n.StartSwitch(s.ctx)))
		// ovs-vsctl waits for the bridges only if it changes something.
		run(n, "ovs-vsctl set Open_vSwitch . external_ids:restarted=1; ovs-vsctl remove Open_vSwitch . external_ids restarted")
		run(n, recipe[2])
	}
	s.expectState(before)
	s.expectTraffic("after the rollback")
	s.expectONOSAccepted()
}

func TestBetweenSteps7And8(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t)
	s.adopt()
	in := func(t *testing.T) *site { return &site{s.In(t), t, s.ctx, s.onos} }

	t.Run("SNAT of a VLAN uses the gateway's only uplink", func(t *testing.T) {
		in(t).connect("after step 7", "v1", lab.InternetIP, "172.16.0.100")
	})

	t.Run("a host of another cluster is a problem", func(t *testing.T) {
		s := in(t)
		s.must(s.Node("w2").Vsctl(s.ctx, "set", "open_vswitch", ".", "external_ids:kvnet=former", "external_ids:kvnet-term=4294967297"))
		s.manage()
		var report struct {
			Findings []struct{ Severity, Subject, Found string }
		}
		s.Eventually("check reports w2", func() error {
			out, err := s.client("check", "-o", "json")
			if jsonErr := json.NewDecoder(strings.NewReader(out)).Decode(&report); jsonErr != nil {
				return errors.Join(err, jsonErr)
			}
			for _, f := range report.Findings {
				if f.Subject == "node w2" && strings.Contains(f.Found, "belongs to the kvnet cluster former") {
					if f.Severity != "problem" || err == nil {
						t.Errorf("%+v, and check ends with %v; want a problem", f, err)
					}
					return nil
				}
			}
			return errors.New(out)
		})
		_, err := s.client("adopt", "--yes")
		s.must(err)
		s.finish()
	})
}

// The responses for ONOS's configuration follow its source code, and were not recorded.
func TestImportWarnsIfONOSWouldDeleteRestoredRules(t *testing.T) {
	t.Parallel()
	const component = "org.onosproject.net.flow.impl.FlowRuleManager"
	ctx := harness.Context(t, 5*time.Minute)
	kvnet := harness.StartServers(ctx, t, server.Config{Dir: filepath.Join(t.TempDir(), "kvnet"), Name: "kvnet"})[0]
	for value, want := range map[string]string{"false": "allowExtraneousRules is off", "true": "", "": "allowExtraneousRules cannot be read"} {
		onos := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path != "/onos/v1/configuration/"+component:
				_, _ = fmt.Fprint(w, `{"networks":[],"routers":[],"loadBalancers":[],"floating-ips":[],"security-groups":[]}`)
			case value == "":
				http.NotFound(w, r)
			default:
				_, _ = fmt.Fprintf(w, `{%q:{"purgeOnDisconnection":"false","allowExtraneousRules":%q}}`, component, value)
			}
		}))
		cmd := exec.CommandContext(ctx, kvnet.Binary, "import", "--from", onos.URL, "--url", "http://"+kvnet.REST)
		cmd.Env = append(os.Environ(), "KVNET_PASSWORD=rocks")
		out, err := cmd.CombinedOutput()
		onos.Close()
		warns := strings.HasSuffix(string(out), "cfg set "+component+" allowExtraneousRules true\n")
		if err != nil || !strings.Contains(string(out), want) || warns != (want != "") {
			t.Errorf("with %q: %v\n%s\nwant %q", value, err, out, want)
		}
	}
}
