package diagnosis

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestTwoNodesWithOneAddressAreBothNamed(t *testing.T) {
	node := func(name, management, data string) *model.Node {
		return &model.Node{Hostname: name, Type: model.NodeWorker, ManagementIP: netip.MustParseAddr(management), DataIP: netip.MustParseAddr(data)}
	}
	db := state.New()
	if err := db.Replace(1, []model.Object{node("w1", "192.0.2.1", "198.51.100.1")}); err != nil {
		t.Fatal(err)
	}
	for n, want := range map[*model.Node]string{
		node("w1", "192.0.2.1", "198.51.100.1"): "",
		node("w2", "192.0.2.2", "198.51.100.2"): "",
		node("w2", "192.0.2.1", "198.51.100.2"): "managementIp 192.0.2.1 of node w2 is also used by node w1",
		node("w2", "192.0.2.2", "198.51.100.1"): "dataIp 198.51.100.1 of node w2 is also used by node w1",
	} {
		got := strings.Join(WrittenNodes(db.Snapshot(), db.Snapshot(), []*model.Node{n}).Strings(), "; ")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%+v: %q, want %q", n, got, want)
		}
	}
}
