package rest

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestTheDefaultMTUFollowsTheCluster(t *testing.T) {
	t.Parallel()
	db := state.New()
	if err := db.Replace(1, []model.Object{&model.Policy{TunnelFamily: model.IPv6}}); err != nil {
		t.Fatal(err)
	}
	for want, cluster := range map[string]func(*Config){
		"1450": func(*Config) {},
		"1430": func(c *Config) { c.DB = db },
	} {
		if got := string(newLab(t, cluster).must(200, "GET", ownPath+"/defaults", "").body); !strings.Contains(got, `"tunnelMtu":`+want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// The first file of a new site has both its nodes and its networks, so the flags count before the cluster has followed them.
func TestTheDefaultMTUFollowsTheFlags(t *testing.T) {
	t.Parallel()
	for want, flags := range map[string]func(*Config){
		"1450": func(*Config) {},
		"1430": func(c *Config) { c.TunnelFamily = model.IPv6 },
		"1338": func(c *Config) { c.TunnelFamily, c.EncryptTunnels = model.IPv6, true },
	} {
		if got := string(newLab(t, flags).must(200, "GET", ownPath+"/defaults", "").body); !strings.Contains(got, `"tunnelMtu":`+want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
