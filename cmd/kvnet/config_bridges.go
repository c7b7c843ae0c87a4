package main

import (
	"errors"
	"fmt"
	"net"
	"regexp"

	"github.com/spf13/pflag"

	"kvnet/model"
	"kvnet/southbound/bridges"
)

func (c *serverFlags) bridgeFlags(f *pflag.FlagSet) {
	f.BoolVar(&c.ManageBridges, "manage-bridges", true, "create and maintain the bridges of all nodes through OVSDB")
	f.Uint16Var(&c.OVSDBPort, "ovsdb-port", 6650, "OVSDB port at each node's managementIp")
	f.StringVar(&c.OVSDBTLSCert, "ovsdb-tls-cert", "", "client certificate file for OVSDB (PEM); enables TLS")
	f.StringVar(&c.OVSDBTLSKey, "ovsdb-tls-key", "", "key file of --ovsdb-tls-cert (PEM)")
	f.StringVar(&c.OVSDBTLSCA, "ovsdb-tls-ca", "", "CA file that verifies OVSDB servers (PEM)")
	f.StringVar(&c.DatapathType, "datapath-type", "", "datapath of new bridges: system or netdev; default: for each node system if it works there, else netdev; netdev also accepts the known bugs of an old userspace datapath, which otherwise loses fragments and FTP")
	f.StringVar(&c.family, "tunnel-family", "ipv4", "address family of all tunnels: ipv4 or ipv6; it takes effect once most nodes have a dataIp of that family")
	f.Uint16Var(&c.TunnelPorts.VXLAN, "vxlan-port", bridges.UDPPorts{}.Of("vxlan"), "UDP port of VXLAN tunnels; unless it is set, a new cluster avoids the pod network's")
	f.Uint16Var(&c.TunnelPorts.Geneve, "geneve-port", bridges.UDPPorts{}.Of("geneve"), "UDP port of Geneve tunnels; unless it is set, a new cluster avoids the pod network's")
	f.StringVar(&c.OpenFlowAdvertise, "openflow-advertise", "", "host name or address at which switches reach this server; default: --advertise, else the local address towards each node")
}

// datapathTypes are what can be the name of a type of datapath. Which there are depends on
// how Open vSwitch was built.
var datapathTypes = regexp.MustCompile(`^[a-z0-9_-]*$`)

// checkBridges refuses settings that can't work, in words.
func (c *serverFlags) checkBridges() error {
	if c.OVSDBPort == 0 {
		return errors.New("--ovsdb-port: 0 is not a valid port")
	}
	if p := c.TunnelPorts; p.VXLAN == 0 || p.Geneve == 0 || p.VXLAN == p.Geneve {
		return fmt.Errorf("--vxlan-port %d and --geneve-port %d must differ from 0 and from each other", p.VXLAN, p.Geneve)
	}
	switch c.family {
	case "ipv4":
		c.TunnelFamily = model.IPv4
	case "ipv6":
		c.TunnelFamily = model.IPv6
	default:
		return fmt.Errorf("--tunnel-family: %q is neither ipv4 nor ipv6", c.family)
	}
	if !datapathTypes.MatchString(c.DatapathType) {
		return fmt.Errorf("--datapath-type: %q is not a datapath type, such as system or netdev", c.DatapathType)
	}
	if _, _, err := net.SplitHostPort(c.OpenFlowAdvertise); err == nil {
		return fmt.Errorf("--openflow-advertise: %q has a port; give only the host", c.OpenFlowAdvertise)
	}
	files := 0
	for _, f := range []string{c.OVSDBTLSCert, c.OVSDBTLSKey, c.OVSDBTLSCA} {
		if f != "" {
			files++
		}
	}
	if files != 0 && files != 3 {
		return errors.New("--ovsdb-tls-cert, --ovsdb-tls-key and --ovsdb-tls-ca must be set together")
	}
	return nil
}

// keepGivenTunnelPorts leaves the other ports to the cluster's choice.
func (c *serverFlags) keepGivenTunnelPorts(f *pflag.FlagSet) {
	if !f.Changed("vxlan-port") {
		c.TunnelPorts.VXLAN = 0
	}
	if !f.Changed("geneve-port") {
		c.TunnelPorts.Geneve = 0
	}
}
