package source

import (
	"net/netip"
	"reflect"
	"slices"
	"time"

	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/team"
)

// teamCluster implements team.Cluster.
type teamCluster struct{ Input }

func (c teamCluster) Get(ref team.Ref) *team.Object { return TeamObject(c.Team(ref)) }

func (c teamCluster) List(k team.Kind, namespace string) []*team.Object {
	return teamObjects(c.In(TeamKinds[k], namespace))
}

func (c teamCluster) GroupsSelecting(namespace string, vm team.Labels) []*team.Object {
	return teamObjects(c.where(TeamKinds[team.KindSecurityGroup], namespace, func(o *Object) bool { return team.GroupSelects(o.Spec, vm) }, nil))
}

func teamObjects(list []*Object) (out []*team.Object) {
	for _, o := range list {
		if o.Spec != nil {
			out = append(out, o.Spec)
		}
	}
	return out
}

func (c teamCluster) NamespaceLabels(name string) (map[string]string, bool) {
	if o := c.At(Namespaces, name); o != nil {
		return o.Labels, true
	}
	return nil, false
}

func (c teamCluster) NamespaceLife(name string) team.NamespaceLife {
	if o := c.At(Namespaces, name); o != nil {
		return team.NamespaceLife{Created: o.CreationTimestamp.Time, Deleted: o.DeletionTimestamp != nil}
	}
	return team.NamespaceLife{Deleted: c.Listed(Namespaces)}
}

func (c teamCluster) Namespaces() []string {
	return slices.Collect(c.read(Namespaces, byNamespace, "").objects.Keys())
}

func (c teamCluster) VMs(namespace string, selects func(team.Labels) bool) []team.VM {
	selected := c.selectVMs(namespace, selects, sameForTeams)
	out := make([]team.VM, len(selected))
	for i, o := range selected {
		out[i] = teamVM(o, c.Now)
		if !o.Ignores(diagnosis.UncoveredInterface) {
			out[i].Uncovered = c.InterfacesOutside(o.VM, IsGenerated)
		}
	}
	return out
}

// sameForTeams reports whether VMs returns the same for two versions of a VM. Most updates of an instance only move it.
func sameForTeams(a, b *Object) bool {
	return a.UID == b.UID && reflect.DeepEqual(teamVM(a, time.Time{}), teamVM(b, time.Time{})) &&
		slices.Equal(a.VM.PodInterfaces, b.VM.PodInterfaces) && a.Ignores(diagnosis.UncoveredInterface) == b.Ignores(diagnosis.UncoveredInterface) &&
		slices.EqualFunc(a.VM.Interfaces, b.VM.Interfaces, func(x, y Interface) bool { return x.Name == y.Name })
}

func (c teamCluster) VMsListed() bool { return c.Known(Machines, Instances, Pods) }

func (c teamCluster) PodsListed() bool { return c.Listed(Pods) }

func (c teamCluster) PodLacksInterface(p *model.Port) bool {
	pod := c.VMOf(p)
	return pod != nil && c.LacksInterface(pod, p.Origin.Part)
}

func teamVM(o *Object, now time.Time) team.VM {
	out := team.VM{Name: o.VMName(), Instance: o.VM.uid, Labels: o.VM.Labels, Ready: o.VM.ready, GraceUntil: o.VM.graceUntil(now)}
	if o.IsPod() {
		out.Pod = &o.VM.Pod.Pod
		out.Instance = string(o.UID)
	}
	for _, i := range o.VM.Interfaces {
		out.Networks = append(out.Networks, i.Definition())
		if i.Down {
			out.Down = append(out.Down, i.Name)
		} else if i.unreported {
			out.Excused = append(out.Excused, i.Name)
		}
	}
	return out
}

func (c teamCluster) Prefixes() (out []netip.Prefix) {
	for _, o := range c.All(Nodes) {
		if o.ranges != nil {
			out = append(out, o.ranges.own...)
			out = append(out, o.ranges.pods...)
		}
	}
	out = slices.DeleteFunc(out, func(p netip.Prefix) bool { return !p.Addr().Is4() })
	slices.SortFunc(out, netip.Prefix.Compare)
	return slices.Compact(out)
}
