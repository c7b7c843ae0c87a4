package kubernetes

import (
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
)

// put writes an object as a PUT does.
func (c *cluster) put(o api.Object) {
	c.t.Helper()
	kind := o.Apply(nil).Kind()
	c.byREST(o.Apply(c.db.Snapshot().Get(kind, o.Key())))
}

// An import from ONOS writes the gateways and addresses that ONOS has chosen.
func TestAnObjectStaysKubernetesIfRESTChangesOnlyWhatKvnetDecides(t *testing.T) {
	c := withNetworks(t)
	c.refused(c.apply(recorded(t, "onos.yaml")...))
	r := c.db.Snapshot().Router("router-1")
	origin, mac := r.Origin, model.MAC{2, 0, 0, 0, 0, 9}
	c.put(api.RouterOf(r, "gw2", mac))
	c.refused(c.settle())
	r = c.db.Snapshot().Router("router-1")
	if r.Gateway != "gw2" || r.Peer.MAC != mac || r.Origin != origin {
		t.Errorf("router %+v, want gateway, MAC and origin %+v", r, origin)
	}
	description := "by REST"
	body := api.RouterOf(r, "gw1", mac)
	body.Description = &description
	c.put(body)
	c.refused(c.settle(), "VirtualRouter router-1: it was written by REST")

	v := recorded(t, "vm.yaml")
	without := *v[0]
	vm := *v[0].VM
	vm.Addresses = nil
	without.VM = &vm
	c.apply(&without)
	port := func() *model.Port { return c.db.Snapshot().PortByKey("fa:16:3e:00:00:31") }
	given, address := port(), "10.10.0.77"
	want := api.PortOf(given)
	want.IP = &address
	c.put(want)
	c.settle()
	if p := port(); p.IP.String() != address || p.Origin != given.Origin {
		t.Errorf("port %+v, want %s and the origin of %+v", p, address, given)
	}
	want.SecurityGroups = []string{"other"}
	c.put(want)
	if p := port(); p.Origin != (model.Origin{}) {
		t.Errorf("port %+v, want one of REST", p)
	}
}
