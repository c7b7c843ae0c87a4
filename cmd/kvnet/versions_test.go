package main

import (
	"net/http"
	"strings"
	"syscall"
	"testing"
)

// During an upgrade switches must not get the rules of an earlier version again.
func TestAnOlderServerLeadsOnlyWithoutANewerOne(t *testing.T) {
	servers := []*process{newProcess(t, "a"), newProcess(t, "b"), newProcess(t, "c")}
	for _, p := range servers {
		p.rules = 1
	}
	newest := servers[2]
	newest.rules = 2
	args := found(t, servers)
	start := func(p *process) {
		t.Helper()
		p.run(args...)
		p.ready()
	}

	_ = newest.end(syscall.SIGKILL)
	older := agreed(t, servers[:2], 3, newest.name)
	start(newest)
	// It takes nothing away. (On a machine that is too busy it may have the lead.)
	if now := agreed(t, servers, 3, ""); now != newest {
		older = now
		if err := older.end(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		if got := agreed(t, without(servers, older), 3, older.name); got != newest {
			t.Fatalf("%s, which is older, got the lead of a server that stopped", got.name)
		}
	} else {
		_ = older.end(syscall.SIGKILL)
	}

	upgraded := older
	upgraded.rules = 2
	start(upgraded)
	leader := agreed(t, servers, 3, "")
	if leader.rules != 2 {
		t.Fatalf("%s leads, which is older than two others", leader.name)
	}
	_ = leader.end(syscall.SIGKILL)
	if got := agreed(t, without(servers, leader), 3, leader.name); got.rules != 2 {
		t.Errorf("%s, which is older, leads after %s has died", got.name, leader.name)
	}
}

func TestANewFieldIsRefusedUntilTheLastServerIsUpgraded(t *testing.T) {
	servers := []*process{newProcess(t, "a"), newProcess(t, "b"), newProcess(t, "c")}
	older := servers[2]
	servers[0].rules, servers[1].rules, older.rules = 24, 24, 23
	args := found(t, servers)
	agreed(t, servers, 3, "")
	create := func() (int, string) {
		return call(t, servers[0].config, http.MethodPost, "/onos/kubevirtnetworking/network",
			`{"networkId":"lan","name":"lan","type":"FLAT","mtu":1500,"cidr":"192.0.2.0/24","gatewayIp":"192.0.2.1","defaultRoute":true,
			"ipPool":{"start":"192.0.2.10","end":"192.0.2.20"},"distributedFloatingIps":true}`)
	}
	wantRefusal := func(when string) {
		t.Helper()
		if status, text := create(); status != http.StatusConflict || !strings.Contains(text, "field: c") {
			t.Fatalf("%s: %d %s", when, status, text)
		}
	}
	wantRefusal("while it runs")
	if err := older.end(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	wantRefusal("while it is stopped")
	older.rules = 24
	older.run(args...)
	older.ready()
	agreed(t, servers, 3, "")
	// The new version arrives by gossip, which may be later than the agreement on a leader.
	var status int
	var text string
	eventually(t, "the refusal ends", func() bool {
		status, text = create()
		return !strings.Contains(text, "field: c")
	})
	if status != http.StatusCreated {
		t.Errorf("after the upgrade: %d %s", status, text)
	}
}
