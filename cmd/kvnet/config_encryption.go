package main

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"kvnet/agentapi"
)

func (c *serverFlags) encryptionFlags(f *pflag.FlagSet) {
	f.BoolVar(&c.Encryption.Enabled, "encrypt-tunnels", false, "encrypt the tunnels between nodes with WireGuard; needs agents, --plaintext=false and the kernel datapath")
	f.Uint16Var(&c.Encryption.Port, "wireguard-port", agentapi.DefaultWireGuardPort, "UDP port of WireGuard on the nodes; keep it while encryption is being turned off")
}

func (c *serverFlags) checkEncryption() error {
	switch port := c.Encryption.Port; {
	case port == 0:
		return errors.New("--wireguard-port: 0 is not a valid port")
	case !c.Encryption.Enabled:
		return nil
	case c.Agents.Listen == "":
		return errors.New("--encrypt-tunnels needs --agent-listen, because agents set up WireGuard")
	case c.plaintext:
		return errors.New("--encrypt-tunnels needs --plaintext=false, or anybody on the network could replace a node's key")
	case !c.ManageBridges:
		return errors.New("--encrypt-tunnels needs --manage-bridges=true, because agents report their keys through OVSDB")
	case c.DatapathType == "netdev":
		return errors.New("--encrypt-tunnels needs the kernel datapath, and not --datapath-type=netdev")
	case port == c.TunnelPorts.VXLAN || port == c.TunnelPorts.Geneve:
		return fmt.Errorf("--wireguard-port: %d must differ from --vxlan-port and --geneve-port", port)
	}
	return nil
}
