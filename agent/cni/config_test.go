package cni

import (
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/skel"
)

const podArgs = "K8S_POD_NAMESPACE=red;K8S_POD_NAME=web;K8S_POD_UID=1234"

func parse(configuration, args string) (*request, error) {
	c, err := parseConfig([]byte(configuration))
	if err != nil {
		return nil, err
	}
	return parseRequest(c, &skel.CmdArgs{ContainerID: "c1", IfName: "eth0", Args: args})
}

func TestBadInputIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ configuration, args, want string }{
		{`{"mtu":68}`, podArgs, "mtu 68"},
		{`{"mtu":-1}`, podArgs, "mtu -1"},
		{`{"mtu":1400,"MTU":65535}`, podArgs, "mtu 65535"},
		{`{"mtu":"1400"}`, podArgs, "mtu"},
		{`{"name":"` + strings.Repeat("n", 254) + `"}`, podArgs, "name is longer"},
		{`{"bridge":"br-outside"}`, podArgs, "bridge"},
		{`{"vlan":100}`, podArgs, "vlan"},
		{`{"ipam":{"type":"host-local"}}`, podArgs, "ipam"},
		{`{"socket_file":"unix:/run/openvswitch/db.sock"}`, podArgs, "socket_file"},
		{`{"ovsdb":"","ovsdb":"tcp:192.0.2.1:6640"}`, podArgs, "ovsdb"},
		{`{"ovsdb":"unix:@/db.sock"}`, podArgs, "ovsdb"},
		{`{"runtimeConfig":{"mac":"ff:ff:ff:ff:ff:ff"}}`, podArgs, "unicast"},
		{`{}`, podArgs + ";MAC=00:00:00:00:00:00", "unicast"},
		{`{}`, podArgs + ";MAC=02:00:00:00:00:00:00:01", "unicast"},
		{`{}`, podArgs + ";K8S_POD_UID=5678", "K8S_POD_UID twice"},
		{`{}`, podArgs + "/eth0", "slash"},
		{`{}`, "K8S_POD_NAMESPACE=red;K8S_POD_NAME=web;K8S_POD_UID=", "all of"},
	} {
		if _, err := parse(c.configuration, c.args); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %s: got %v, want an error with %q", c.configuration, c.args, err, c.want)
		}
	}
}

// FuzzConfigurationCannotChangeThePod also covers what a tenant could append to CNI_ARGS.
func FuzzConfigurationCannotChangeThePod(f *testing.F) {
	f.Add(`{"args":{"cni":{"K8S_POD_UID":"5678"}},"runtimeConfig":{"K8S_POD_UID":"5678"}}`, "K8S_POD_UID=")
	f.Add(`{"name":"blue/db","mtu":9000}`, "MAC=02:00:00:00:00:01;k8s_pod_uid=5678;"+podArgs)
	f.Fuzz(func(t *testing.T, configuration, args string) {
		r, err := parse(configuration, podArgs+";"+args)
		if err == nil && (r.pod != pod{"red", "web", "1234"} || r.mtu < minMTU || r.mtu > maxMTU) {
			t.Errorf("got %+v", r)
		}
	})
}
