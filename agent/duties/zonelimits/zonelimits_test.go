package zonelimits

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/promauto"

	"kvnet/agent/duty"
	"kvnet/agent/host/conntrack"
	"kvnet/agent/host/ovs"
	"kvnet/agent/statedir"
	"kvnet/southbound/openflow/ovstest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// guardOf gives the control socket of a switch the name under which the agent looks for it.
func guardOf(t *testing.T, sw *ovstest.Switch) *conntrack.Guard {
	dir := filepath.Dir(sw.Management("br0"))
	pid, err := os.ReadFile(filepath.Join(dir, "ovs-vswitchd.pid"))
	must(t, err)
	must(t, os.Symlink("ovs-vswitchd.ctl", filepath.Join(dir, "ovs-vswitchd."+strings.TrimSpace(string(pid))+".ctl")))
	return &conntrack.Guard{Switch: conntrack.Switch{Control: ovs.Control{RunDir: dir}}}
}

var limitedZone = regexp.MustCompile(`zone=\d+`)

func TestALimitIsRemovedOnlyFromAFormerZoneOfKvnetThatIsEmpty(t *testing.T) {
	sw := ovstest.Start(t)
	sw.AddBridge("br0", 1)
	sw.Appctl("dpctl/ct-set-limits", "zone=7,limit=77") // of another program
	env := duty.Env{Log: slog.New(slog.DiscardHandler), Metrics: promauto.With(nil), State: statedir.Dir(t.TempDir())}
	guard := guardOf(t, sw)
	apply := func(share uint32, zones []uint16, want string) {
		t.Helper()
		must(t, New(env, conntrack.Limit{Value: share}, guard).limitZones(t.Context(), zones, nil))
		limited := limitedZone.FindAllString(sw.Appctl("dpctl/ct-get-limits"), -1)
		slices.Sort(limited)
		if got := strings.Join(limited, " "); got != want {
			t.Errorf("with the zones %d, there are limits for %q, want %q", zones, got, want)
		}
	}
	apply(100, []uint16{1, 2, 3}, "zone=1 zone=2 zone=3 zone=7")

	const datagram = "020000000002" + "020000000001" + "0800" + "4500001c00000000401166cf0a0000010a000002" + "0001000200080000"
	sw.Ofctl("packet-out", "br0", "in_port=controller packet="+datagram+" actions=ct(commit,zone=2)")
	apply(100, []uint16{1}, "zone=1 zone=2 zone=7")

	sw.Appctl("dpctl/flush-conntrack", "zone=2")
	apply(100, []uint16{1}, "zone=1 zone=7")
	apply(0, []uint16{1}, "zone=7") // limits are turned off
}
