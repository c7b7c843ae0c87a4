package state

import (
	"slices"
	"strconv"

	"github.com/cilium/statedb"

	"kvnet/model"
)

// PortList names a list of ports for a Union.
type PortList struct{ key string }

// The length keeps one list's key from being a prefix of another's.
func portList(kind, name string) PortList {
	return PortList{kind + strconv.Itoa(len(name)) + ":" + name}
}

// GroupMembers are the ports with a security group.
func GroupMembers(id string) PortList { return portList("g", id) }

// WithOtherAddresses are the ports of a network that have allowed addresses, or no address.
func WithOtherAddresses(networkID string) PortList { return portList("a", networkID) }

// OnDevice are the ports of a network whose spec or status names the worker with that br-int.
func OnDevice(networkID string, d model.DPID) PortList { return portList("d", placeKey(networkID, d)) }

// A list is a tree. The path of a port in it is a hash of its key, with one digit for each level.
const (
	pathDigits = "0123456789abcdef"
	pathLength = 4
	leafSize   = 16 // a part with more ports is split
)

var (
	portByList = byList(func(p *model.Port) (lists []PortList) {
		for _, id := range p.SecurityGroups {
			lists = append(lists, GroupMembers(id))
		}
		if !p.IP.IsValid() || len(p.AllowedAddresses) > 0 {
			lists = append(lists, WithOtherAddresses(p.NetworkID))
		}
		if d, ok := p.DeviceID.DPID(); ok {
			lists = append(lists, OnDevice(p.NetworkID, d))
		}
		return lists
	})
	portStatusByList = byList(func(s *model.PortStatus) (lists []PortList) {
		for _, d := range statusBridges(s) {
			lists = append(lists, OnDevice(s.NetworkID, d))
		}
		return lists
	})
)

// byList makes an index by list and path. It is searched by prefix, so a change touches the reads of all prefixes of the path.
func byList[T model.Object](lists func(T) []PortList) *secondary[T] {
	keys := func(o T, shortest int) (out []string) {
		var path [pathLength]byte
		for i, h := 0, hash(0, o.Key())*0x9e3779b97f4a7c15; i < pathLength; i, h = i+1, h<<4 {
			path[i] = pathDigits[h>>60]
		}
		for _, l := range lists(o) {
			key := l.key + string(path[:])
			for n := shortest; n <= pathLength; n++ {
				out = append(out, key[:len(l.key)+n])
			}
		}
		return out
	}
	x := byNames("list", func(o T) []string { return keys(o, pathLength) }).secondary
	x.keys = func(o T) []string { return keys(o, 0) }
	return x
}

// listPart are the ports of a list whose path has a prefix.
type listPart struct {
	list PortList
	path string
}

// leaf returns the keys of the part's ports. ok is false if there are so many that the part is split.
func (p listPart) leaf(v View) (keys []string, ok bool) {
	limit := leafSize
	if len(p.path) == pathLength {
		limit = -1
	}
	t, prefix := typed(v.t), p.list.key+p.path
	ports, ok := keysByPrefix(v, t.ports, portByList, prefix, limit)
	if !ok {
		return nil, false
	}
	statuses, ok := keysByPrefix(v, t.portStatuses, portStatusByList, prefix, limit)
	keys = slices.Concat(ports, statuses)
	slices.Sort(keys)
	return slices.Compact(keys), ok
}

func keysByPrefix[T model.Object](v View, t table[T], by *secondary[T], prefix string, limit int) (keys []string, ok bool) {
	v.record.read(by.reads, prefix)
	var buffer [leafSize]T
	found := buffer[:0]
	for o := range statedb.ToSeq(t.Prefix(reading(v.txn), by.Query(prefix))) {
		if len(found) == limit {
			return nil, false
		}
		found = append(found, o)
	}
	for _, o := range found {
		keys = append(keys, o.Key())
	}
	return keys, true
}

var isSplit = NewFact(func(db View, p listPart) bool {
	_, isLeaf := p.leaf(db)
	return !isLeaf
})

// Union is the set of all values that a function returns for the ports of a list. A fact that loops over the list reads every
// port again when one changes. A Union has a fact for each part of a long list, so a change reads only a few.
type Union[K, V comparable] struct {
	list    func(K) PortList
	values  func(View, K, *model.Port) []V
	compare func(a, b V) int
	parts   *Fact[unionPart[K], []V]
}

type unionPart[K comparable] struct {
	key  K
	path string
}

// NewUnion makes a Union. Like the function of a fact, values must depend on nothing but its arguments. compare orders the
// values of one key, and returns 0 only for equal ones.
func NewUnion[K, V comparable](list func(K) PortList, values func(db View, key K, p *model.Port) []V, compare func(a, b V) int) *Union[K, V] {
	u := &Union[K, V]{list: list, values: values, compare: compare}
	u.parts = NewFact(u.ofPart)
	return u
}

// Of returns the distinct values for a key, ascending. They must not be modified. Call it from a fact: its caller runs again
// whenever a port joins or leaves the list.
func (u *Union[K, V]) Of(db View, key K) []V {
	if ports, ok := (listPart{list: u.list(key)}).leaf(db); ok {
		return u.ofPorts(db, key, ports) // most lists are short, and need no memory for facts
	}
	return u.parts.Of(db, unionPart[K]{key: key})
}

func (u *Union[K, V]) ofPart(db View, x unionPart[K]) (all []V) {
	part := listPart{u.list(x.key), x.path}
	if !isSplit.Of(db, part) {
		ports, _ := part.leaf(db)
		return u.ofPorts(db, x.key, ports)
	}
	for _, digit := range pathDigits {
		all = append(all, u.parts.Of(db, unionPart[K]{x.key, x.path + string(digit)})...)
	}
	return u.distinct(all)
}

func (u *Union[K, V]) ofPorts(db View, key K, ports []string) (all []V) {
	for _, name := range ports {
		if p := db.PortByKey(name); p != nil { // a status may outlive its port
			all = append(all, u.values(db, key, p)...)
		}
	}
	return u.distinct(all)
}

func (u *Union[K, V]) distinct(all []V) []V {
	slices.SortFunc(all, u.compare)
	return slices.Clone(slices.Compact(all)) // a fact should not keep the room of the duplicates
}
