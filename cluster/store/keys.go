package store

import (
	"fmt"
	"net/netip"
	"net/url"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/model"
)

const (
	prefix       = "/kvnet/v1/"
	statusPrefix = prefix + "status/"
	refPrefix    = prefix + "ref/"
	leaderKey    = prefix + "leader"
	keeperKey    = prefix + "keeper"
	metaKey      = prefix + "meta"
	ownershipKey = prefix + "ownership"
	fencePrefix  = prefix + "fence/"
	nudgeKey     = prefix + "nudge" // never exists
)

// class is the part of the layout that a key belongs to.
type class int

const (
	classOther  class = iota // any other key, also of a later version
	classObject              // wanted or decided
	classRef
	classLeader
	classMeta
	classOwnership
)

// segments maps the kinds that are stored to their place under prefix: a wanted kind
// to its name, a decided one such as router-status to status/router.
var segments = func() map[model.Kind]string {
	m := map[model.Kind]string{}
	for _, k := range model.WantedKinds {
		m[k] = string(k)
	}
	for _, k := range model.DecidedKinds {
		m[k] = "status/" + strings.TrimSuffix(string(k), "-status")
	}
	return m
}()

// kinds is the inverse of segments.
var kinds = func() map[string]model.Kind {
	m := map[string]model.Kind{}
	for k, s := range segments {
		m[s] = k
	}
	return m
}()

// escape makes any text one segment of a key. It is reversible.
func escape(id string) string { return url.PathEscape(id) }

// unescape reverses escape. Text that escape doesn't write is refused, so that
// no object can have two keys.
func unescape(segment string) (string, error) {
	id, err := url.PathUnescape(segment)
	if err != nil {
		return "", err
	}
	if escape(id) != segment {
		return "", fmt.Errorf("%q is not the escaped form of %q", segment, id)
	}
	return id, nil
}

// objectKey is the key of an object. ok is false for kinds that are not stored.
func objectKey(kind model.Kind, id string) (key string, ok bool) {
	seg, ok := segments[kind]
	return prefix + seg + "/" + escape(id), ok
}

// parseKey tells what a key under prefix is about; kind and id are those of a
// classObject.
func parseKey(key string) (c class, kind model.Kind, id string, err error) {
	switch {
	case key == leaderKey:
		return classLeader, "", "", nil
	case key == metaKey:
		return classMeta, "", "", nil
	case key == ownershipKey:
		return classOwnership, "", "", nil
	case strings.HasPrefix(key, refPrefix):
		return classRef, "", "", nil
	}
	rest, ok := strings.CutPrefix(key, prefix)
	if !ok {
		return classOther, "", "", nil
	}
	i := strings.LastIndexByte(rest, '/')
	if i < 0 {
		return classOther, "", "", nil
	}
	kind, ok = kinds[rest[:i]]
	if !ok {
		return classOther, "", "", nil
	}
	if id, err = unescape(rest[i+1:]); err != nil {
		return classObject, kind, "", fmt.Errorf("read the name in key %q: %w: %w", key, ErrDamaged, err)
	}
	return classObject, kind, id, nil
}

// routerRefs is the prefix of the keys of the floating IPs of a router.
func routerRefs(router string) string {
	return refPrefix + "router/" + escape(router) + "/fip/"
}

func routerRef(router, floatingIP string) string {
	return routerRefs(router) + escape(floatingIP)
}

// bridgeRef is the key of the owner of a bridge. All spellings of one datapath
// id have one key.
func bridgeRef(id model.DeviceID) string {
	s := string(id)
	if d, ok := id.DPID(); ok {
		s = d.String()
	}
	return refPrefix + "bridge/" + escape(s)
}

// kindPrefix is the prefix of the keys of all objects of a kind.
func kindPrefix(kind model.Kind) string { return prefix + segments[kind] + "/" }

// networkRefs is the prefix of the claims in a network.
func networkRefs(network string) string { return refPrefix + "address/" + escape(network) + "/" }

// addressRefs is the prefix of the claims of an address in a network.
func addressRefs(network string, ip netip.Addr) string {
	return networkRefs(network) + escape(ip.String()) + "/"
}

// attachmentRefs is the prefix of the claims of the routers that have a network as an internal one.
func attachmentRefs(network string) string { return networkRefs(network) + "router/" }

// targetRefs is the prefix of the claims of a router's floating IPs that forward to an address.
func targetRefs(router string, ip netip.Addr) string {
	return refPrefix + "target/" + escape(router) + "/" + escape(ip.String()) + "/"
}

// macRefs is the prefix of the claims of a MAC.
func macRefs(mac model.MAC) string { return refPrefix + "mac/" + mac.String() + "/" }

// vlanRefs is the prefix of the keys of the networks with a VLAN id, which is 0 for FLAT networks.
func vlanRefs(vlan uint16) string { return fmt.Sprintf("%svlan/%d/", refPrefix, vlan) }

// subnetRefs is the prefix of the key of a FLAT or VLAN network. The key changes whenever the network may
// come to share addresses with others.
func subnetRefs(n *model.Network) string {
	return vlanRefs(n.VLAN()) + escape(n.PhysicalNetwork) + "/" + escape(n.CIDR) + "/"
}

// lastSegment is the unescaped last segment of a key, for messages.
func lastSegment(key string) string {
	seg := key[strings.LastIndexByte(key, '/')+1:]
	if id, err := unescape(seg); err == nil {
		return id
	}
	return seg
}

// prefixEnd is the end of the range of keys that begin with p.
func prefixEnd(p string) string { return clientv3.GetPrefixRangeEnd(p) }
