package model

import (
	"errors"
	"net/netip"
	"slices"
	"strconv"
)

// EncryptionStep says how far a node or the cluster has come in encrypting tunnels. Nodes that are one step apart can
// exchange packets. The numbers are stored.
type EncryptionStep uint8

// The steps, in their order.
const (
	EncryptionOff     EncryptionStep = iota
	EncryptionReceive                // nodes accept encrypted packets, and send plaintext
	EncryptionSend                   // they send encrypted packets, and still accept plaintext
	EncryptionRequire                // they drop plaintext
)

var encryptionSteps = []string{"off", "receive", "send", "require"}

// String returns the step's name.
func (s EncryptionStep) String() string {
	if s > EncryptionRequire {
		return strconv.Itoa(int(s))
	}
	return encryptionSteps[s]
}

// EncryptionStepNamed returns EncryptionOff for an unknown name.
func EncryptionStepNamed(name string) EncryptionStep {
	return EncryptionStep(max(slices.Index(encryptionSteps, name), 0))
}

// EncryptionSettings are --encrypt-tunnels and --wireguard-port.
type EncryptionSettings struct {
	Enabled bool   `json:"enabled,omitempty"`
	Port    uint16 `json:"port,omitempty"`
}

// Goal returns the step at which a cluster with these settings stays.
func (s EncryptionSettings) Goal() EncryptionStep {
	if s.Enabled {
		return EncryptionRequire
	}
	return EncryptionOff
}

// Encryption is the cluster's state of tunnel encryption. It is zero while that is off.
type Encryption struct {
	EncryptionSettings
	Step EncryptionStep `json:"step,omitempty"`
	// ProbeMTU is the largest MTU of a tunnel network while nodes must probe each other, and otherwise 0.
	ProbeMTU int32 `json:"probeMtu,omitempty"`
}

// TunnelEncryption returns p.Encryption. p may be nil.
func (p *Policy) TunnelEncryption() Encryption {
	if p == nil {
		return Encryption{}
	}
	return p.Encryption
}

// NodeEncryption is a node's state of tunnel encryption.
type NodeEncryption struct {
	Step EncryptionStep `json:"step,omitempty"`
	// PublicKey is that of WireGuard, in base64.
	PublicKey string `json:"publicKey,omitempty"`
}

// EncryptionReport is what an agent reports about tunnel encryption.
type EncryptionReport struct {
	NodeEncryption
	// TunnelPorts are the UDP ports that the agent knows as those of tunnels.
	TunnelPorts []uint16
	// Unreachable are some of the peers whose probes do not arrive.
	Unreachable []netip.Addr
}

// HasUnencryptableTunnel reports whether the network's tunnel lacks a UDP port by which nodes could route it into WireGuard.
func (n *Network) HasUnencryptableTunnel() bool { return n.Type == NetworkGRE || n.Type == NetworkSTT }

// ErrUnencryptable refuses a network that would stay in plaintext.
var ErrUnencryptable = errors.New("type: GRE and STT cannot be encrypted, and the servers run with --encrypt-tunnels; use VXLAN or GENEVE")

// Admit returns ErrUnencryptable for a write that adds such a network. stored is the version that next replaces, or nil.
func (e Encryption) Admit(stored, next Object) error {
	unencryptable := func(o Object) bool {
		n, ok := o.(*Network)
		return ok && n.HasUnencryptableTunnel()
	}
	if e.Enabled && unencryptable(next) && !unencryptable(stored) {
		return ErrUnencryptable
	}
	return nil
}
