package cli

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"kvnet/internal/document"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/client"
)

// This file chooses the id of a floating IP whose file gives none. The short id is the VM's name or the address, and
// tenants use the same VM names. So a tenant that finds the short id taken by another one gets a qualified id.

// hasDefaultID reports whether the object is a floating IP without an id.
func (o object) hasDefaultID() bool {
	return o.kind.Singular == "floating-ip" && o.node.Get("id").Absent()
}

// withID returns the object as if its file had an id.
func (o object) withID(id string) object {
	n := *o.node
	n.Fields = slices.DeleteFunc(slices.Clone(n.Fields), func(f document.Field) bool { return f.Name == "id" })
	n.Fields = append(n.Fields, document.Field{Name: "id", Line: n.Line, Value: &document.Node{Kind: document.Scalar, Line: n.Line, Text: id}})
	o.node = &n
	o.shortID = o.key
	o.key = id
	return o
}

// mayHaveLostID reports whether a new floating IP was refused as it is when somebody else has taken its default id.
func (c change) mayHaveLostID() bool {
	return c.shortID != "" && c.result == created && client.Refused(c.failure, http.StatusConflict)
}

// floatingIP returns a floating IP as it is written, without the defaults that need a server.
func (o object) floatingIP() (*model.FloatingIP, error) {
	written, err := o.kind.store.model(o.node)
	if err != nil {
		return nil, err
	}
	return written.(*model.FloatingIP), nil
}

func qualifiedID(namespace, id string) string {
	if namespace == "" {
		return id + "@global"
	}
	return defaults.ID(namespace, id)
}

// withIDs returns a manifest in which each floating IP has the id that it means on the server.
func (s Session) withIDs(ctx context.Context, m Manifest) (_ Manifest, err error) {
	m.objects, err = s.planner(ctx).withIDs(m.objects)
	return m, err
}

// withIDs returns objects of which each floating IP has an id. Their networks and routers must be planned.
func (p *planner) withIDs(objects []object) ([]object, error) {
	if !slices.ContainsFunc(objects, object.hasDefaultID) {
		return objects, nil
	}
	chooser := idChooser{planner: p, written: map[string]object{}}
	for _, o := range objects {
		if o.kind == floatingIPs && !o.hasDefaultID() {
			chooser.written[o.key] = o
		}
	}
	objects = slices.Clone(objects)
	for i, o := range objects {
		if !o.hasDefaultID() {
			continue
		}
		var err error
		if objects[i], err = chooser.choose(o); err != nil {
			return nil, o.invalid(err)
		}
		chooser.written[objects[i].key] = objects[i]
	}
	return objects, nil
}

// idChooser knows which ids of floating IPs are taken.
type idChooser struct {
	*planner
	written map[string]object // the manifest's floating IPs whose id is known
}

// holder returns the floating IP with an id, or nil. That of the manifest goes before the stored one.
func (c idChooser) holder(id string) (*model.FloatingIP, error) {
	if o, ok := c.written[id]; ok {
		return o.floatingIP()
	}
	stored, err := c.stored.one(floatingIPs, id)
	if stored == nil {
		return nil, err
	}
	return modelOf(stored).(*model.FloatingIP), nil
}

func (c idChooser) choose(o object) (object, error) {
	f, err := o.floatingIP()
	if err != nil {
		return o, err
	}
	namespace, _, err := c.namespaceOf(f)
	if err != nil {
		return o, err
	}
	short, qualified := o.key, qualifiedID(namespace, o.key)
	holder, err := c.holder(short)
	if err != nil {
		return o, err
	}
	foreign, err := c.isForeign(holder, f)
	if err != nil {
		return o, err
	}
	if holder != nil && !foreign {
		if first, twice := c.written[short]; twice {
			return o, fmt.Errorf("it is defined twice: the other is at line %d of %s", first.node.Line, printable(model.Shown(first.file)))
		}
		return o.withID(short), nil
	}
	own, taken, err := c.madeEarlier(qualified, f)
	switch {
	case err != nil:
		return o, err
	case own != nil && (foreign || own.RouterName == f.RouterName): // it keeps its id when the short one becomes free
		return o.withID(qualified), nil
	case own != nil: // another file may have written that id for a second interface
		o.warnings = append(slices.Clip(o.warnings), fmt.Sprintf("%s of router %q stays; to move that one, write its id",
			objectID{floatingIPs, qualified}, model.Shown(own.RouterName)))
		return o.withID(short), nil
	case !foreign:
		return o.withID(short), nil
	case f.FloatingIP.IsValid() && f.FloatingIP == holder.FloatingIP && !f.SharesWith(holder):
		return o, fmt.Errorf("floatingIp %s belongs to another tenant's floating IP, on router %q: choose another address, or write the id %q if that one is meant",
			f.FloatingIP, model.Shown(holder.RouterName), model.Shown(short))
	case taken:
		return o, fmt.Errorf("id has no default, because %q belongs to router %q, and %q is taken too: write one",
			model.Shown(short), model.Shown(holder.RouterName), model.Shown(qualified))
	}
	return o.withID(qualified), nil
}

// madeEarlier returns the stored floating IP with a qualified id if the file of f may have made it. Otherwise taken
// says whether something else has that id.
func (c idChooser) madeEarlier(id string, f *model.FloatingIP) (own *model.FloatingIP, taken bool, err error) {
	if _, ok := c.written[id]; ok {
		return nil, true, nil
	}
	stored, err := c.holder(id)
	if stored == nil {
		return nil, false, err
	}
	if foreign, err := c.isForeign(stored, f); foreign || err != nil || text(stored.VMName) != text(f.VMName) {
		return nil, true, err
	}
	return stored, false, nil
}

// isForeign reports whether other, which may be nil, belongs to another tenant than f.
func (p *planner) isForeign(other, f *model.FloatingIP) (bool, error) {
	if other == nil {
		return false, nil
	}
	theirs, theirsKnown, err := p.namespaceOf(other)
	if err != nil {
		return false, err
	}
	ours, oursKnown, err := p.namespaceOf(f)
	if theirs == ours || err != nil {
		return false, err
	}
	if defaults.Namespace(other.RouterName) != "" || defaults.Namespace(f.RouterName) != "" {
		return true, nil
	}
	// A written address is in none of the router's networks when its tenant's network has been deleted.
	return theirsKnown && (oursKnown || f.FixedIP.IsValid()), nil
}

// namespaceOf is defaults.TargetNamespace among the planned objects.
func (p *planner) namespaceOf(f *model.FloatingIP) (namespace string, known bool, err error) {
	namespace, known = defaults.TargetNamespace(p, f)
	return namespace, known, p.err
}
