package check

import (
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestWorkersThatCopyNoConnectionsShareAFinding(t *testing.T) {
	findings := func(inKernel bool, report model.AgentReport, want ...string) {
		t.Helper()
		db := state.New()
		objects := []model.Object{&model.Policy{SecurityGroups: model.SecurityGroupsOn}}
		for _, name := range []string{"w1", "w2"} {
			objects = append(objects, &model.Node{Hostname: name, Type: model.NodeWorker}, &model.NodeStatus{Hostname: name, KernelDatapath: inKernel})
			db.HostsObserved([]state.Observation{{Hostname: name, Host: &model.Host{Hostname: name, Managed: true, Agent: report}}})
		}
		must(t, db.Replace(1, objects))
		c := &checker{DB: db.Snapshot()}
		c.connectionCopies()
		expect(t, c.rootCauses(), want...)
	}
	findings(true, model.AgentReport{Version: "v1"})
	findings(true, model.AgentReport{}, "warning node: no agent to copy")
	findings(false, model.AgentReport{})
}
