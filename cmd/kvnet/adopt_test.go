package main

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"kvnet/southbound/openflow/oftest"
)

// command calls a client command and returns what it prints.
func command(t *testing.T, args ...string) (string, error) {
	t.Helper()
	t.Setenv("KVNET_PASSWORD", "rocks")
	var out bytes.Buffer
	cmd := root()
	cmd.SetOut(&out)
	cmd.SetArgs(args)
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func adopt(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return command(t, append([]string{"adopt"}, args...)...)
}

func TestAdoptRefusesCookiesThatAreNotOfAFormerController(t *testing.T) {
	url := "http://" + start(t, t.TempDir()).restListen
	for cookie, part := range map[string]string{
		"0/0":                                   "all rules",
		"0x6b00000000000000/0xff00000000000000": "own mark",
		"ONOS":                                  "64-bit number",
	} {
		if _, err := adopt(t, "--url", url, "--cookie", cookie); err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%s: %v, want something about %q", cookie, err, part)
		}
	}
}

func TestAdoptShowsTheSwitches(t *testing.T) {
	c := start(t, t.TempDir())
	oftest.New(0xa1, "p1").Keep(t, address(t, c.openflowListen))
	url := "http://" + c.restListen
	eventually(t, "the switch is shown", func() bool {
		out, err := adopt(t, "--url", url, "--cookie", "0x00b5000000000000/0xffff000000000000")
		return err == nil && strings.Contains(out, "of:00000000000000a1  0 ") && strings.Contains(out, "dry run")
	})
	out, err := adopt(t, "--url", url, "--cookie", "0xb5000000000000/0xffff000000000000", "--yes", "--without-vms", "--switch", "of:00000000000000a2")
	if err == nil || !strings.Contains(out, "not connected") || strings.Contains(out, "dry run") {
		t.Errorf("a switch that is not there: %v\n%s", err, out)
	}
	if _, err := adopt(t, "--url", url, "--user", "guest", "--cookie", "0xb5000000000000/0xffff000000000000"); err == nil || !strings.Contains(err.Error(), http.StatusText(http.StatusUnauthorized)) {
		t.Errorf("with a wrong password: %v", err)
	}
}
