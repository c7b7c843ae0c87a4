package bench

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"time"

	"kvnet/agentapi/pki"
	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/externalids"
)

// The servers' ports for nodes with an agent.
const (
	agentPort         = "8184"
	agentOpenFlowPort = "6654"
)

// hasAgents reports whether the site is as the chart installs it: with agents, TLS and the node egress.
func (s *site) hasAgents() bool { return s.egressWorkers > 0 }

func addressOf(m *server.Server, port string) string {
	host, _, _ := net.SplitHostPort(m.OpenFlow) // the server listens there
	return net.JoinHostPort(host, port)
}

// enableBridges has a server manage the hosts from its next start on.
func (s *site) enableBridges(m *server.Server) {
	m.ManageBridges = true
	if s.hasAgents() {
		m.Args = append(m.Args, "--plaintext=false", "--agent-listen", addressOf(m, agentPort), "--agent-openflow-listen", addressOf(m, agentOpenFlowPort))
	}
}

// loadCA derives the servers' CA from their gossip key.
func (s *site) loadCA() error {
	text, err := os.ReadFile(s.keyFile())
	if err != nil {
		return err
	}
	key, err := base64.StdEncoding.DecodeString(string(text))
	if err != nil {
		return fmt.Errorf("decode the gossip key: %w", err)
	}
	s.ca, err = pki.NewAuthority(key)
	return err
}

// issueCertificate returns what a node has after it has enrolled.
func (s *site) issueCertificate(node string) (*tls.Config, error) {
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, err
	}
	certificate, err := s.ca.IssueNode(request, pki.Identity{Node: node}, time.Now(), 30*24*time.Hour)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		Certificates:       []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}},
		InsecureSkipVerify: true, // verifying would take CPU time from the servers, which are alone in this namespace
	}, nil
}

// prepareHost does for the i-th host what its agent would. It starts the agent's requests if those of the others run.
func (s *site) prepareHost(name string, i int) (sim.HostConfig, error) {
	config, err := s.issueCertificate(name)
	if err != nil {
		return sim.HostConfig{}, fmt.Errorf("issue the certificate of %s: %w", name, err)
	}
	s.credentials = append(s.credentials, config)
	if s.agents != nil {
		s.agents.Add(config)
	}
	host := sim.HostConfig{TLS: config.Clone(), Report: map[string]string{
		externalids.Agent:               "simulated",
		externalids.AgentNode:           name,
		externalids.AgentKernelDatapath: "true",
		externalids.AgentCopies:         "true",
		externalids.AgentLogs:           "true",
		externalids.AgentDataInterface:  "eth0",
		externalids.AgentMTU:            "eth0=1500",
		externalids.AgentConntrack:      "0",
		externalids.AgentMACs:           mac(0x56, i).String(),
	}}
	host.TLS.CurvePreferences = []tls.CurveID{tls.X25519} // Go's default costs more than what most builds of Open vSwitch offer
	if i < s.egressWorkers {
		host.Report[externalids.AgentUplinks] = fmt.Sprintf(`{%q:{"kind":"linux-bridge"}}`, model.NodeEgress)
		host.NextHop = address(egressBase, 1)
	}
	return host, nil
}

// restartAgents spreads the agents, if the site has any, over the present servers.
func (s *site) restartAgents(ctx context.Context) {
	if !s.hasAgents() {
		return
	}
	s.stopAgents()
	s.agents = sim.NewAgents(ctx, listOf(len(s.servers), func(i int) string { return addressOf(s.servers[i], agentPort) }))
	for _, config := range s.credentials {
		s.agents.Add(config)
	}
}

func (s *site) stopAgents() {
	if s.agents != nil {
		s.agents.Close()
	}
}

// missingForAgents says what is missing until all agents are served, and have got nothing new for a while.
func (s *site) missingForAgents(quiet time.Duration) string {
	if s.agents == nil {
		return ""
	}
	switch st := s.agents.Status(); {
	case st.Unserved > 0:
		return fmt.Sprintf("%d requests of agents (last error: %v)", st.Unserved, st.Err)
	case time.Since(st.Received) < quiet:
		return "the last update of the agents"
	}
	return ""
}
