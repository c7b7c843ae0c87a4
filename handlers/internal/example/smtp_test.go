package smtp_test

import (
	"os"
	"strings"
	"testing"

	smtp "kvnet/handlers/internal/example"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

// The package exists for this: CONTRIBUTING.md shows it as the example of a handler.
func TestTheExampleOfCONTRIBUTINGIsThisPackage(t *testing.T) {
	page, err := os.ReadFile("../../../CONTRIBUTING.md")
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("smtp.go")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "```go\n"+string(source)+"```") {
		t.Error("CONTRIBUTING.md doesn't show smtp.go as it is")
	}
	if n := strings.Count(string(source), "\n"); n > 30 {
		t.Errorf("the example has %d lines, want 30 at most", n)
	}
}

func TestTheExampleFollowsTheGateway(t *testing.T) {
	const drop = ` table=31,priority=40900,tcp,dl_dst=fa:00:00:00:00:0a,tp_dst=25,actions=drop`
	l := handlertest.NewCloud(t, smtp.New())
	l.Want("on the router's gateway", "smtp/r1", "a1"+drop)
	l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "gw2" })
	l.Want("on another gateway", "smtp/r1", "a2"+drop)
	l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "" })
	l.Want("on none", "smtp/r1", "waits for a gateway node to run router r1")
}
