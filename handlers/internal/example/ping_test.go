package ping_test

import (
	"os"
	"strings"
	"testing"

	ping "kvnet/handlers/internal/example"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

// The package exists for this: CONTRIBUTING.md shows it as the example of a handler.
func TestTheExampleOfCONTRIBUTINGIsThisPackage(t *testing.T) {
	page, err := os.ReadFile("../../../CONTRIBUTING.md")
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("ping.go")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "```go\n"+string(source)+"```") {
		t.Error("CONTRIBUTING.md doesn't show ping.go as it is")
	}
	if n := strings.Count(string(source), "\n"); n > 30 {
		t.Errorf("the example has %d lines, want 30 at most", n)
	}
}

func TestTheExampleFollowsTheGateway(t *testing.T) {
	const answer = ` table=31,priority=43000,icmp,dl_dst=fe:00:00:00:00:02,nw_dst=172.16.0.100,icmp_type=8,icmp_code=0,actions=move:NXM_OF_ETH_SRC[]->NXM_OF_ETH_DST[],move:NXM_OF_IP_SRC[]->NXM_OF_IP_DST[],load:0xff->NXM_NX_IP_TTL[],load:0->NXM_OF_ICMP_TYPE[],set_field:172.16.0.100->ip_src,set_field:fe:00:00:00:00:02->eth_src,IN_PORT`
	l := handlertest.NewCloud(t, ping.New())
	l.Want("on the router's gateway", "ping/r1", "a1"+answer)
	l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "gw2" })
	l.Want("on another gateway", "ping/r1", "a2"+answer)
	l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "" })
	l.Want("on none", "ping/r1", "waits for a gateway node to run router r1")
}
