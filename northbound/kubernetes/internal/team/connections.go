package team

import (
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/model/defaults"
)

// Connection is one that was denied, or that only a group with audit allowed.
type Connection struct {
	// When it was last seen.
	Time metav1.Time `json:"time"`
	// deny or audit.
	// +kubebuilder:validation:MaxLength=63
	Verdict string `json:"verdict"`
	// ingress or egress.
	// +kubebuilder:validation:MaxLength=63
	Direction string `json:"direction"`
	// The protocol's name or number.
	// +kubebuilder:validation:MaxLength=63
	Protocol string `json:"protocol"`
	// The address of the latest peer.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=45
	Peer netip.Addr `json:"peer"`
	// Prefixes that cover all peers, if there are several.
	// +kubebuilder:validation:MaxItems=4
	// +kubebuilder:validation:items:MaxLength=49
	Peers []string `json:"peers,omitempty"`
	// The destination port. Audited TCP, UDP or SCTP without one stands for the ports that the list has no room for.
	Port int32 `json:"port,omitempty"`
	// The group with audit that allowed it.
	// +kubebuilder:validation:MaxLength=4096
	SecurityGroup string `json:"securityGroup,omitempty"`
	// The policy that denied it. Without one, no group allowed it.
	// +kubebuilder:validation:MaxLength=4096
	FirewallPolicy string `json:"firewallPolicy,omitempty"`
}

// ShownConnections returns the connections of a port as its team sees them. They name no peer, which may be another team's VM.
func ShownConnections(p *model.Port, recent []connlog.Connection) (out []Connection) {
	for _, c := range recent {
		if owner, _, _, ok := defaults.SplitID(c.Group); ok && owner != p.Origin.Namespace && !slices.Contains(p.SecurityGroups, c.Group) {
			c.Group = "" // the port was in another namespace then
		}
		out = append(out, Connection{
			Time: metav1.NewTime(c.Time), Verdict: string(c.Verdict), Direction: string(c.Direction),
			Protocol: c.Protocol, Peer: c.Peer, Peers: c.Peers.Strings(), Port: int32(c.Port), SecurityGroup: groupName(p, c.Group), FirewallPolicy: c.Policy,
		})
	}
	return out
}
