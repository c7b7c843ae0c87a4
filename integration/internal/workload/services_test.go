package workload

import (
	"net/netip"
	"os/exec"
	"testing"

	"golang.org/x/sync/errgroup"

	"kvnet/integration/harness"
)

func TestServicesListenAgainWhileOtherTestsStartPrograms(t *testing.T) {
	t.Parallel()
	server, err := harness.Lab(t).AddNamespace(t.Context(), "server")
	if err != nil {
		t.Fatal(err)
	}
	for round := range 200 {
		var work errgroup.Group
		work.Go(exec.CommandContext(t.Context(), "true").Run)
		work.Go(func() error {
			for range 5 {
				services := NewServices()
				err := services.Serve(server, netip.MustParseAddrPort("0.0.0.0:80"))
				services.Close()
				if err != nil {
					return err
				}
			}
			return nil
		})
		if err := work.Wait(); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
}
