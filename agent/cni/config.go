package cni

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"strings"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"

	"kvnet/model"
)

// Bounds of the input.
const (
	defaultMTU     = 1500
	minMTU, maxMTU = 576, 16000
	// maxName is the length of a Kubernetes name. It bounds what a tenant can store in OVSDB.
	maxName = 253
)

// target is the part of the configuration that every command reads. It is apart from config so that a
// mistake elsewhere cannot keep DEL from cleaning up.
type target struct {
	Name  string `json:"name"`
	OVSDB string `json:"ovsdb"`
}

// config is the configuration of ADD, CHECK and STATUS.
type config struct {
	types.PluginConf
	OVSDB          string `json:"ovsdb"`
	MTU            int    `json:"mtu"`
	ClusterIngress bool   `json:"clusterIngress"`
	AttachPods     bool   `json:"attachPods"`
	RuntimeConfig  struct {
		MAC string `json:"mac"`
	} `json:"runtimeConfig"`

	// Keys of ovs-cni, which are refused.
	Bridge     json.RawMessage `json:"bridge"`
	VLAN       json.RawMessage `json:"vlan"`
	Trunk      json.RawMessage `json:"trunk"`
	SocketFile json.RawMessage `json:"socket_file"`
}

func parseConfig(text []byte) (*config, error) {
	var c config
	if err := json.Unmarshal(text, &c); err != nil {
		return nil, errorf(types.ErrDecodingFailure, "read the configuration: %v", err)
	}
	c.MTU = cmp.Or(c.MTU, defaultMTU)
	switch {
	case len(c.Name) > maxName:
		return nil, errorf(types.ErrInvalidNetworkConfig, "name is longer than %d characters", maxName)
	case c.MTU < minMTU || c.MTU > maxMTU:
		return nil, errorf(types.ErrInvalidNetworkConfig, "mtu %d is not between %d and %d", c.MTU, minMTU, maxMTU)
	case !c.IPAM.IsEmpty():
		return nil, errorf(types.ErrUnsupportedField, "ipam is not supported: the VM gets its port's address by DHCP")
	case c.Bridge != nil || c.VLAN != nil || c.Trunk != nil:
		return nil, errorf(types.ErrUnsupportedField, "bridge, vlan and trunk are not supported: the VM's port decides the network")
	case c.SocketFile != nil:
		return nil, errorf(types.ErrUnsupportedField, "socket_file is not supported: the key is ovsdb")
	}
	if _, err := socketPath(c.OVSDB); err != nil {
		return nil, err
	}
	return &c, nil
}

// attachment identifies one interface of a container, as the CNI specification does.
type attachment struct {
	configuration, containerID, ifName string
}

// hostName is the name of the host's end of the veth pair, and of the switch port. A tenant cannot aim
// at another attachment's name, because it learns the container's id only after choosing the rest.
func (a attachment) hostName() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q%q%q", a.configuration, a.containerID, a.ifName))
	return fmt.Sprintf("kv%x", sum)[:15]
}

// pod identifies a Kubernetes pod. It is zero for other containers.
type pod struct {
	namespace, name, uid string
}

// request is what ADD is asked for.
type request struct {
	attachment
	pod pod
	mac net.HardwareAddr // nil: the leader or the kernel chooses
	mtu int

	clusterIngress bool
	// isLauncher says that the pod runs a VM.
	isLauncher bool
	// needsAddresses says that the interface is for the pod itself, and not for a guest.
	needsAddresses bool
}

func parseRequest(c *config, args *skel.CmdArgs) (*request, error) {
	r := &request{attachment: attachment{c.Name, args.ContainerID, args.IfName}, mtu: c.MTU, clusterIngress: c.ClusterIngress}
	var mac string
	if err := parseArgs(args.Args, map[string]*string{
		"K8S_POD_NAMESPACE": &r.pod.namespace, "K8S_POD_NAME": &r.pod.name, "K8S_POD_UID": &r.pod.uid, "MAC": &mac,
	}); err != nil {
		return nil, err
	}
	// Without its UID a pod would be bound by its MAC, which its author chooses.
	if p := r.pod; p != (pod{}) && (p.namespace == "" || p.name == "" || p.uid == "") {
		return nil, errorf(types.ErrInvalidEnvironmentVariables, "CNI_ARGS must have all of K8S_POD_NAMESPACE, K8S_POD_NAME and K8S_POD_UID, or none")
	}
	if err := r.setRole(c, r.pod.hasLauncherName()); err != nil {
		return nil, err
	}
	if mac = cmp.Or(c.RuntimeConfig.MAC, mac); mac != "" {
		var err error
		r.mac, err = net.ParseMAC(mac)
		if err != nil || len(r.mac) != len(model.MAC{}) || model.MAC(r.mac).IsZero() || model.MAC(r.mac).IsMulticast() {
			return nil, errorf(types.ErrInvalidNetworkConfig, "MAC %q is not a unicast Ethernet address", model.Shown(mac))
		}
	}
	return r, nil
}

// parseArgs reads the wanted keys of CNI_ARGS. Multus passes each key twice. Unlike types.LoadArgs, which
// lets the last value win, it refuses two that differ.
func parseArgs(text string, wanted map[string]*string) error {
	for pair := range strings.SplitSeq(text, ";") {
		key, value, _ := strings.Cut(pair, "=")
		to := wanted[key]
		switch {
		case to == nil || value == "":
		case len(value) > maxName || strings.Contains(value, "/"):
			return errorf(types.ErrInvalidEnvironmentVariables, "CNI_ARGS: %s %q is too long or has a slash", key, model.Shown(value))
		case *to != "" && *to != value:
			return errorf(types.ErrInvalidEnvironmentVariables, "CNI_ARGS has %s twice: %q and %q", key, *to, value)
		default:
			*to = value
		}
	}
	return nil
}

// setRole decides whether the interface is for a guest or for the pod itself.
func (r *request) setRole(c *config, isLauncher bool) error {
	r.isLauncher = isLauncher
	r.needsAddresses = c.AttachPods && r.pod != (pod{}) && !isLauncher
	return r.checkPodLinkName()
}
