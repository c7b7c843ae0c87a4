package main

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"kvnet/southbound/openflow/oftest"
)

const workerOfSwitch = `{"nodes":[{"hostname":"w1","type":"WORKER","managementIp":"192.0.2.1","integrationBridge":"of:00000000000000a1","tunnelBridge":"of:00000000000000b1"}]}`

func address(t *testing.T, text string) net.Addr {
	t.Helper()
	a, err := net.ResolveTCPAddr("tcp", text)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// move connects a switch to another server, and to no other.
func move(t *testing.T, s *oftest.Switch, to *config) {
	t.Helper()
	s.Disconnect()
	s.Connect(t, address(t, to.openflowListen))
}

// writeNode has a server want the base rules of a worker on the switch.
func writeNode(t *testing.T, c *config) {
	t.Helper()
	if code, body := call(t, c, http.MethodPost, "/onos/kubevirtnode/node", workerOfSwitch); code != http.StatusCreated {
		t.Fatal(body)
	}
}

// refuses waits until a server says that the switch is another kvnet's.
func refuses(t *testing.T, c *config) {
	t.Helper()
	eventually(t, "the server says that its switch belongs to another kvnet", func() bool {
		code, ready := call(t, c, http.MethodGet, "/readyz", "")
		_, switches := call(t, c, http.MethodGet, "/kvnet/v1/switches", "")
		return code == http.StatusServiceUnavailable && strings.Contains(ready, "--data-dir") && strings.Contains(ready, "kvnet adopt") &&
			strings.Contains(switches, "kvnet adopt") && strings.Contains(switches, `"role":"EQUAL"`) && strings.Contains(switches, `"connected":true`)
	})
}

// controls waits until a server is MASTER of the switch, and ready.
func controls(t *testing.T, c *config) {
	t.Helper()
	eventually(t, "MASTER, and ready", func() bool {
		r, _ := role(t, c)
		code, _ := call(t, c, http.MethodGet, "/readyz", "")
		return r == "MASTER" && code == http.StatusOK
	})
}

// controlled is a switch with the base rules of a server.
func controlled(t *testing.T) (right *config, s *oftest.Switch) {
	t.Helper()
	right, s = start(t, t.TempDir()), oftest.New(0xa1, "p1")
	move(t, s, right)
	writeNode(t, right)
	eventually(t, "base rules", func() bool {
		_, switches := call(t, right, http.MethodGet, "/kvnet/v1/switches", "")
		installed := len(s.Rules())
		return installed > 0 && strings.Contains(switches, fmt.Sprintf(`"flows":%d,`, installed))
	})
	return right, s
}

func TestServerWithTheWrongDataLeavesSwitchesToTheRightOne(t *testing.T) {
	right, s := controlled(t)
	before, baseRules := s.Counts(), len(s.Rules())
	unchanged := func(when string) {
		t.Helper()
		if now := s.Counts(); now.FlowMods != before.FlowMods || now.GroupMods != before.GroupMods || len(s.Rules()) != baseRules {
			t.Errorf("%s the switch has taken %+v, before %+v", when, now, before)
		}
	}
	_, generation := role(t, right)

	wrong := start(t, t.TempDir())
	move(t, s, wrong)
	refuses(t, wrong)
	writeNode(t, wrong) // however much is written there
	refuses(t, wrong)
	unchanged("under a server with an empty store")

	move(t, s, right)
	controls(t, right)
	if _, g := role(t, right); g != generation {
		t.Errorf("the right server needs generation %x after %x", g, generation)
	}
	unchanged("with the right server again")

	// Unless it is told to.
	move(t, s, wrong)
	refuses(t, wrong)
	url := "http://" + wrong.restListen
	if out, err := adopt(t, "--url", url); err != nil || !strings.Contains(out, fmt.Sprintf("of:00000000000000a1  %-8d %-9d 0        0               0", baseRules, baseRules)) || !strings.Contains(out, "dry run") {
		t.Errorf("dry run: %v\n%s", err, out)
	}
	refuses(t, wrong)
	if out, err := adopt(t, "--url", url, "--yes"); err != nil {
		t.Errorf("adoption: %v\n%s", err, out)
	}
	controls(t, wrong)
	unchanged("adopted by a server that wants the same")
	if out, err := adopt(t, "--url", url); err != nil || !strings.Contains(out, "No switch of another kvnet") {
		t.Errorf("after the adoption: %v\n%s", err, out)
	}
	move(t, s, right)
	refuses(t, right)
	if out, err := adopt(t, "--url", "http://"+right.restListen, "--yes", "--switch", "of:a1"); err != nil {
		t.Errorf("adoption of one switch: %v\n%s", err, out)
	}
	controls(t, right)
}

// Open vSwitch forgets the generation when it is restarted. Then only a server that has
// never held anything can know that the rules aren't its own.
func TestRestartedSwitchWithRulesIsLeftAloneByAServerThatHeldNothing(t *testing.T) {
	right, s := controlled(t)
	before := s.Counts()

	wrong := start(t, t.TempDir())
	s.ForgetGeneration()
	move(t, s, wrong)
	refuses(t, wrong)
	writeNode(t, wrong)
	// Another connection, after the first object: it stays as it was decided.
	eventually(t, "the decision is stored", func() bool {
		move(t, s, wrong)
		refuses(t, wrong)
		return true
	})
	if now := s.Counts(); now.FlowMods != before.FlowMods {
		t.Errorf("the switch has taken %+v, before %+v", now, before)
	}

	move(t, s, right)
	controls(t, right)
	if now := s.Counts(); now.FlowMods != before.FlowMods {
		t.Errorf("the right server has changed rules: %+v, before %+v", now, before)
	}
}
