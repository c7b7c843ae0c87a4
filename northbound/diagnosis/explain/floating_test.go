package explain

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
)

func TestTraceFollowsAFloatingIPToTheNodeThatAnswers(t *testing.T) {
	for _, c := range []struct {
		name       string
		change     func(*site)
		node, note string
	}{
		{"a fit node", func(*site) {}, "w2", "its VM's node w2 answers for it"},
		{"no gateway", func(s *site) { s.status.Gateway = "" }, "w2", "its VM's node w2 answers for it"},
		{"an unfit node", func(s *site) { s.workers[1].FloatingNetworks = nil }, "gw", "node w2 is not known to reach"},
		{"a drained node", func(s *site) { s.workers[1].FloatingNetworks, s.nodes["w2"].Drained = nil, true }, "gw", "node w2 is drained (NodeUnfit)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := routedSite()
			s.add(&model.FloatingIP{ID: "f", RouterName: "r", FloatingIP: ip(172, 16, 0, 12), VMName: new("b"), FixedIP: s.b.IP})
			for _, o := range s.objects {
				if n, ok := o.(*model.Network); ok {
					n.DistributedFloatingIPs = n.ID == "ext"
				}
			}
			s.nodes["w2"].EnableGateway, s.nodes["w2"].GatewayBridgeName = true, new("wan")
			s.workers[1].FloatingNetworks, s.workers[1].ExternalMAC = []string{"ext"}, model.MAC{0xfe, 5: 9}
			c.change(s)
			for _, q := range []api.TraceQuery{{From: "203.0.113.5", To: "f"}, {From: "b", To: "203.0.113.5"}} {
				q.Protocol, q.Port = model.ProtocolTCP, 80
				got, err := Trace(t.Context(), s.sources(t), q)
				if err != nil {
					t.Fatal(err)
				}
				steps := slices.Concat(got.Request.Steps, got.Answer.Steps)
				passesGateway := slices.ContainsFunc(steps, func(s api.Step) bool { return s.Node == "gw" })
				if !got.Works || passesGateway != (c.node == "gw") || !strings.Contains(fmt.Sprint(got.Notes), c.note) {
					t.Errorf("from %s: want a path by %s and the note %q, got %+v", q.From, c.node, c.note, got)
				}
			}
		})
	}
}
