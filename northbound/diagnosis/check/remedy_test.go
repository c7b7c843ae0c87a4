package check

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/southbound/reconcile"
)

func checkerWith(t *testing.T, objects ...model.Object) *checker {
	t.Helper()
	db := state.New()
	must(t, db.Replace(1, objects))
	return &checker{DB: db.Snapshot()}
}

func checkerWithHost(t *testing.T, n *model.Node, agent model.AgentReport) *checker {
	t.Helper()
	db := state.New()
	must(t, db.Replace(1, []model.Object{n}))
	db.HostsObserved([]state.Observation{{Hostname: n.Hostname, Host: &model.Host{Hostname: n.Hostname, Agent: agent}}})
	return &checker{DB: db.Snapshot()}
}

func from(kind, namespace, name string) model.Written {
	return model.Written{Origin: model.Origin{Kind: kind, UID: name, Namespace: namespace, Name: name}}
}

func TestARemedyUsesTheMeansOfTheOwner(t *testing.T) {
	for want, o := range map[string]model.Object{
		"kvnet edit network lan":                        &model.Network{ID: "lan"},
		"kubectl edit network.kvnet.io app -n blue":     &model.Network{ID: "blue/app", Written: from("Network.kvnet.io", "blue", "app")},
		"kubectl edit providernetwork.kvnet.io outside": &model.Network{ID: "kvnet.io/outside", Written: from("ProviderNetwork.kvnet.io", "", "outside")},
		"kubectl edit service web -n blue":              &model.LoadBalancer{Name: "blue/web", Written: from(defaults.ServiceOrigin, "blue", "web")},
		"kubectl edit virtualmachine db -n blue":        &model.Port{MAC: model.MAC{2, 1}, Written: from("VirtualMachine", "blue", "db")},
		"kubectl edit node w1":                          &model.Node{Hostname: "w1", Written: from("Node", "", "w1")},
	} {
		c := checkerWith(t, o)
		if got := c.edit(model.RefOf(o)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestOnlyTheChartsUsersAreSentToItsValues(t *testing.T) {
	for name, tc := range map[string]struct {
		written               model.Written
		agentVersion, gateway string
	}{
		"packages":    {model.Written{}, "v1", "enableGateway"},
		"deploy/base": {from("Node", "", "w1"), "", "gateway-config"},
		"chart":       {from("Node", "", "w1"), "v1", "the chart's gateways"},
	} {
		c := checkerWithHost(t, &model.Node{Hostname: "w1", Written: tc.written}, model.AgentReport{Version: tc.agentVersion})
		if got := c.addGateway("a"); !strings.Contains(got, tc.gateway) {
			t.Errorf("%s: %q, want %q", name, got, tc.gateway)
		}
		for _, got := range []string{c.addGateway("a"), c.edit(nodeRef("w1")), c.setServers("guard")} {
			if strings.Contains(got, "chart") != (name == "chart") {
				t.Errorf("%s: %q", name, got)
			}
		}
	}
}

func TestNothingWaitsForAStoppedVM(t *testing.T) {
	port := &model.Port{MAC: model.MAC{2, 1}, VMName: "web", Written: from("VirtualMachine", "blue", "web")}
	waits := []reconcile.OwnerProblem{
		{Problem: &model.Problem{Code: model.CodeNoWorker, Cause: model.RefOf(port)}},
		{Problem: &model.Problem{Code: model.CodeNoWorker, Cause: model.RefOf(port), Object: model.Ref{Kind: model.KindFloatingIP, Key: "f"}}},
	}
	for stopped, want := range map[bool][]string{true: nil, false: {"problem waiting: bound to a worker"}} {
		c := checkerWith(t, port)
		c.AwaitsVM = func(*model.Port) bool { return stopped }
		c.allWaiting(waits)
		expect(t, c.rootCauses(), want...)
	}
}

func TestCommandsAndSettingsAreThoseOfTheInstallation(t *testing.T) {
	const inPod = "with kubectl exec in the "
	plain := &model.Node{Hostname: "w1"}
	kubernetes := &model.Node{Hostname: "w1", Written: from("Node", "", "w1")}
	for name, tc := range map[string]struct {
		node                               *model.Node
		switchVersion                      string
		vswitch, agent, servers, agentFlag string
	}{
		"packages": {plain, "v1",
			"on w1: ", "on w1: ", "start all servers with --guard=true", "--x of the agent on w1"},
		"chart": {kubernetes, "v1",
			inPod + "kvnet-switch pod of w1", inPod + "kvnet-agent pod of w1", "set the chart value servers.settings.guard=true", "the chart value agents.settings.x"},
		"chart beside the host's switch": {kubernetes, "",
			"on w1: ", inPod + "kvnet-agent pod of w1", "set the chart value servers.settings.guard=true", "the chart value agents.settings.x"},
	} {
		c := checkerWithHost(t, tc.node, model.AgentReport{Version: "v1", SwitchVersion: tc.switchVersion})
		for got, want := range map[string]string{
			c.inspectHost("w1"):                  tc.vswitch,
			c.onAgent("w1", "kvnet agent check"): tc.agent,
			c.setServers("guard"):                tc.servers,
			c.agentSetting("w1", "x"):            tc.agentFlag,
		} {
			if !strings.HasPrefix(got, want) {
				t.Errorf("%s: %q, want %q", name, got, want)
			}
		}
	}
}
