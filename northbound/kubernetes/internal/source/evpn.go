package source

import "kvnet/northbound/kubernetes/internal/team"

// EVPNInstances grant VNIs to namespaces.
var EVPNInstances = &Kind{
	Name: "EVPNInstance", Resource: teamResource("evpninstances"),
	parse: func(o *Object, raw []byte) (err error) {
		o.Instance, err = team.ParseEVPNInstance(raw)
		return err
	},
}

func (c teamCluster) EVPNInstance(name string) (spec *team.EVPNInstanceSpec, listed bool) {
	if o := c.At(EVPNInstances, name); o != nil {
		spec = o.Instance
	}
	return spec, c.Listed(EVPNInstances)
}
