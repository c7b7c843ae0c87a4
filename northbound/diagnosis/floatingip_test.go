package diagnosis

import (
	"testing"

	"kvnet/model"
)

func TestAnotherRoutersVIPIsNoUseToAFloatingIP(t *testing.T) {
	vip := addr("10.0.0.200")
	for router, isUnused := range map[string]bool{"red": false, "blue": true, "not yet created": false} {
		f := &model.FloatingIP{ID: "f", RouterName: router, FloatingIP: addr("203.0.113.5"), FixedIP: vip}
		db := storing(t, f, &model.LoadBalancer{Name: "web", NetworkID: "red", VIP: vip},
			&model.Router{Name: "red", Internal: []string{"red"}}, &model.Router{Name: "blue", Internal: []string{"blue"}})
		if got := Unused(db, f); (got != "") != isUnused {
			t.Errorf("on router %s, the warning is %q", router, got)
		}
	}
}
