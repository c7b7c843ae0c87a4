package source

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"kvnet/internal/spelling"
	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/warning"
)

// This file reads Multus's annotations of a pod. Its team can edit both at any time.

const (
	// NetworksAnnotation lists the networks that a pod asks for.
	NetworksAnnotation      = "k8s.v1.cni.cncf.io/networks"
	networkStatusAnnotation = "k8s.v1.cni.cncf.io/network-status"
	// maxLinkName is the length of an interface's name in Linux.
	maxLinkName = 15
	// maxUnreadKeys bounds the warnings of an entry.
	maxUnreadKeys = 3
)

// PodEntry is an entry of NetworksAnnotation.
type PodEntry struct {
	// Namespace and Network name the NetworkAttachmentDefinition.
	Namespace, Network string
	// These are zero unless they are requested.
	MAC     model.MAC
	IP, IP6 netip.Addr
	// Err says that a request is invalid.
	Err error
	// Unread names the first keys that have no effect.
	Unread warning.List
}

type podEntryJSON struct {
	Name      string   `json:"name"`
	Namespace string   `json:"namespace"`
	IPs       []string `json:"ips"`
	MAC       string   `json:"mac"`
	Interface string   `json:"interface"`
	// InterfaceRequest is an older name of Interface.
	InterfaceRequest string `json:"interfaceRequest"`

	unread warning.List
}

// podEntryKeys are those of podEntryJSON, and the one that Multus applies by itself.
var podEntryKeys = []string{"name", "namespace", "ips", "mac", "interface", "interfaceRequest", "default-route"}

// UnmarshalJSON also collects the other keys, of which Multus says nothing.
func (x *podEntryJSON) UnmarshalJSON(raw []byte) error {
	type plain podEntryJSON
	if err := json.Unmarshal(raw, (*plain)(x)); err != nil {
		return err
	}
	for key := range members(raw) {
		isRead := slices.ContainsFunc(podEntryKeys, func(known string) bool { return strings.EqualFold(known, key) })
		if !isRead && len(x.unread) < maxUnreadKeys {
			x.unread.Add(diagnosis.UnreadAnnotation, "annotation %s: %q is not read%s", NetworksAnnotation, model.Shown(key), podEntryHint(key))
		}
	}
	return nil
}

// podEntryHint also knows the names that a VM has for the same requests.
func podEntryHint(key string) string {
	switch strings.ToLower(key) {
	case "ip", "ipaddress", "ipaddresses", "address", "addresses":
		return "; did you mean ips? It takes a list"
	case "macaddress":
		key = "mac"
	}
	return spelling.Hint(key, slices.Values(podEntryKeys))
}

// namesNetwork is also true for a pod that has lost NetworksAnnotation since Multus gave it a second interface.
func namesNetwork(annotations map[string]string) bool {
	if annotations[NetworksAnnotation] != "" {
		return true
	}
	var interfaces []struct{}
	return json.Unmarshal([]byte(annotations[networkStatusAnnotation]), &interfaces) == nil && len(interfaces) > 1
}

// readPodEntries returns the entries by the name of their interface. It leaves out those that Multus cannot attach.
func readPodEntries(namespace, text string) map[string]PodEntry {
	entries := map[string]PodEntry{}
	list := splitPodEntries(text)
	for position, x := range list[:min(len(list), MaxInterfaces)] {
		name := cmp.Or(x.Interface, x.InterfaceRequest, fmt.Sprint("net", position+1))
		x.Namespace = cmp.Or(x.Namespace, namespace)
		_, isTaken := entries[name]
		if x.Name == "" || isTaken || len(name) > maxLinkName || len(validation.IsDNS1123Subdomain(x.Name))+len(validation.IsDNS1123Label(x.Namespace)) > 0 {
			continue
		}
		// The copies keep no long annotation in memory.
		entry := PodEntry{Namespace: strings.Clone(x.Namespace), Network: strings.Clone(x.Name), Unread: x.unread}
		entry.Err = errors.Join(entry.readMAC(x.MAC), entry.readIPs(x.IPs))
		entries[strings.Clone(name)] = entry
	}
	return entries
}

// splitPodEntries reads a JSON list, or [NAMESPACE/]NAME[@INTERFACE] with commas between.
func splitPodEntries(text string) (list []podEntryJSON) {
	if strings.ContainsAny(text, `[{"`) {
		var raw [MaxInterfaces]podEntryJSON // an array drops further elements
		if json.Unmarshal([]byte(text), &raw) != nil {
			return nil
		}
		return raw[:]
	}
	for _, item := range strings.SplitN(text, ",", MaxInterfaces+1) {
		namespace, rest, isQualified := strings.Cut(item, "/")
		if !isQualified {
			namespace = ""
			rest = item
		}
		name, iface, _ := strings.Cut(rest, "@")
		list = append(list, podEntryJSON{Namespace: strings.TrimSpace(namespace), Name: strings.TrimSpace(name), Interface: strings.TrimSpace(iface)})
	}
	return list
}

func (e *PodEntry) readMAC(text string) error {
	if text == "" {
		return nil
	}
	mac, err := net.ParseMAC(text)
	if err != nil || len(mac) != len(e.MAC) || model.MAC(mac).IsMulticast() || model.MAC(mac).IsZero() {
		return fmt.Errorf("mac %q is not a unicast Ethernet address", model.Shown(text))
	}
	e.MAC = model.MAC(mac)
	return nil
}

// readIPs ignores a prefix length, because the network has its own.
func (e *PodEntry) readIPs(list []string) error {
	for _, text := range list {
		ip, _ := netip.ParseAddr(text)
		if prefix, err := netip.ParsePrefix(text); err == nil {
			ip = prefix.Addr()
		}
		switch {
		case !ip.IsValid() || ip.Zone() != "" || ip.Is4In6():
			return fmt.Errorf("ips: %q is not an IP address", model.Shown(text))
		case ip.Is4() && !e.IP.IsValid():
			e.IP = ip
		case ip.Is6() && !e.IP6.IsValid():
			e.IP6 = ip
		default:
			return errors.New("ips may have only one address of each family")
		}
	}
	return nil
}
