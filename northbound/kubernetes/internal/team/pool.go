package team

import (
	"errors"

	"kvnet/model"
)

var errNoPool = errors.New("spec: pool is required, because other hosts of the physical network have addresses too: write the range that kvnet may use")

// poolOf returns the pool of a ProviderNetwork. Zero stands for all host addresses.
func (t Translator) poolOf(o *Object, spec *ProviderNetworkSpec) (model.IPPool, error) {
	if spec.Pool != (Pool{}) || spec.IPv4Mode == IPv4External || spec.IPv4Mode == IPv4None || spec.PhysicalNetwork == model.NodeEgress {
		return model.IPPool(spec.Pool), nil
	}
	last, isStored := o.Allocated.WithStored(t.DB, o.Ref)
	switch {
	case t.DB.Network(o.ID()).LacksIPv4(): // its pool was chosen for a LAN on which no other host has IPv4
	case spec.CIDR.Contains(last.Pool.Start) && spec.CIDR.Contains(last.Pool.End):
		return last.Pool, nil
	case !isStored && !last.IsZero() && last.Pool == model.IPPool{}: // a backup from up to v0.10.0, which had that default
		return model.IPPool{}, nil
	}
	return model.IPPool{}, errNoPool
}
