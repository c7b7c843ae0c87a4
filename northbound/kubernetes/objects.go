package kubernetes

import (
	"maps"
	"slices"

	"k8s.io/client-go/tools/cache"
)

// objects are the objects of a kind, as the informer knows them.
type objects struct {
	cache.Indexer
	// synced reports whether the first list has arrived.
	synced func() bool
	// absent reports whether the cluster lacks the kind, or does not let kvnet read a kind of teams.
	absent func() bool
}

// The indexes of objects.
const (
	byUID  = "uid"
	byKey  = "key"  // of what they want of kvnet
	byName = "name" // in all namespaces

	byNamespace = "namespace"
	bySource    = "source" // of Ports: the VM or Service that they show
	byClaim     = "claim"  // in their annotation
	// These hold VMs: by their MACs, the UIDs of their pods, the names of their networks, namespace/name of their definitions, their nodes, and the UID
	// of their receiver.
	byMAC        = "mac"
	byPod        = "pod"
	byNetwork    = "network"
	byDefinition = "definition"
	byNode       = "node"
	byReceiver   = "receiver"
)

var indexers = cache.Indexers{
	byUID: func(x any) ([]string, error) { return []string{string(x.(*object).UID)}, nil },
	byKey: func(x any) ([]string, error) {
		if o := x.(*object); o.wanted != nil {
			return []string{o.wanted.Key()}, nil
		}
		return nil, nil
	},
	byName: func(x any) ([]string, error) { return []string{x.(*object).Name}, nil },

	byNamespace: func(x any) ([]string, error) { return []string{x.(*object).Namespace}, nil },
	bySource: func(x any) ([]string, error) {
		if o := x.(*object); o.kind == portViews {
			return []string{portViewSource(o)}, nil
		}
		return nil, nil
	},
	byClaim: func(x any) (out []string, _ error) {
		for _, c := range x.(*object).allocated.Claims() {
			out = append(out, c.String())
		}
		return out, nil
	},
	byMAC: vmIndex(func(v *vm) (out []string) {
		for _, i := range v.interfaces {
			if !i.mac.IsZero() {
				out = append(out, i.mac.String())
			}
		}
		return out
	}),
	byNetwork: vmIndex(func(v *vm) (out []string) {
		for _, i := range v.interfaces {
			out = append(out, i.network)
		}
		return out
	}),
	byDefinition: vmIndex(func(v *vm) (out []string) {
		for _, i := range v.interfaces {
			out = append(out, i.definition())
		}
		return out
	}),
	byPod:  vmIndex(func(v *vm) []string { return slices.Collect(maps.Keys(v.pods)) }),
	byNode: vmIndex((*vm).hosts),
	byReceiver: vmIndex(func(v *vm) []string {
		if v.handover.target == "" {
			return nil
		}
		return []string{v.handover.target}
	}),
}

func vmIndex(keys func(*vm) []string) cache.IndexFunc {
	return func(x any) ([]string, error) {
		if v := x.(*object).vm; v != nil {
			return keys(v), nil
		}
		return nil, nil
	}
}

func (s *objects) by(index, value string) (out []*object) {
	list, err := s.ByIndex(index, value)
	if err != nil {
		panic("northbound/kubernetes: " + err.Error()) // there is no such index
	}
	for _, x := range list {
		out = append(out, x.(*object))
	}
	return out
}

// uid is the object with that UID; nil: there is none.
func (s *objects) uid(uid string) *object {
	if list := s.by(byUID, uid); len(list) > 0 {
		return list[0]
	}
	return nil
}

// at is the object of that path, or nil.
func (s *objects) at(path string) *object {
	x, ok, err := s.GetByKey(path)
	if err != nil || !ok {
		return nil
	}
	return x.(*object)
}
