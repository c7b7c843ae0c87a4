package model

import "strings"

// Origin says who wrote an object. The zero Origin is REST. Whoever writes objects from
// another source may delete only those of its own origin.
type Origin struct {
	// Kind is the kind of a Kubernetes object, for example VirtualMachine.
	Kind string `json:"kind,omitempty"`
	// UID is its unique id. An object that is deleted and created again has another one.
	UID string `json:"uid,omitempty"`
	// Namespace and Name are those of the object. Earlier releases stored neither.
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	// Part says which of the objects that come from that one it is: the name of the VM's
	// interface for a port. Empty: there is one only.
	Part string `json:"part,omitempty"`
}

// Path returns namespace/name, or the name alone for an object without a namespace.
func (o Origin) Path() string {
	if o.Namespace == "" {
		return o.Name
	}
	return o.Namespace + "/" + o.Name
}

func (o Origin) isTeams() bool { return strings.HasSuffix(o.Kind, ".kvnet.io") }

// Written is embedded in every wanted object and records who wrote it.
type Written struct {
	Origin Origin `json:"origin,omitzero"`
}

// WrittenBy returns the origin of the object. Callers may change it before the object
// is shared.
func (w *Written) WrittenBy() *Origin { return &w.Origin }

// written is an object that clients write.
type written interface{ WrittenBy() *Origin }

// OriginOf returns the origin of an object. It is zero for nil, and for a kind that no client writes.
func OriginOf(o Object) Origin {
	if w, ok := o.(written); ok {
		return *w.WrittenBy()
	}
	return Origin{}
}

// SetOrigin changes the origin of an object that is not shared yet. Its kind must be one that clients write.
func SetOrigin(o Object, origin Origin) { *o.(written).WrittenBy() = origin }
