package check

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/internal/defaults"
	"kvnet/southbound/reconcile"
)

func checkerWith(t *testing.T, objects ...model.Object) *checker {
	t.Helper()
	db := state.New()
	must(t, db.Replace(1, objects))
	return &checker{Sources: Sources{DB: db.Snapshot()}}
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
		"that override them with kubectl edit node w1":  &model.Node{Hostname: "w1", Written: from("Node", "", "w1")},
	} {
		c := checkerWith(t, o)
		if got := c.edit(model.RefOf(o)); !strings.HasSuffix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
		if got := c.addGateway("a"); strings.Contains(got, "chart") != (o.Kind() == model.KindNode) {
			t.Errorf("with %s: %q", model.RefOf(o), got)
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
		db := state.New()
		must(t, db.Replace(1, []model.Object{tc.node}))
		db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Agent: model.AgentReport{SwitchVersion: tc.switchVersion}}}})
		c := &checker{Sources: Sources{DB: db.Snapshot()}}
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
