package main

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"kvnet/agentapi"
	"kvnet/agentapi/kube"
)

const (
	defaultCAConfigMap = "kvnet-ca"
	minCertLifetime    = 10 * time.Second
	// plaintextListen is the default of --openflow-listen with --plaintext=true.
	plaintextListen = "0.0.0.0:6653"
)

func (c *serverFlags) agentFlags(f *pflag.FlagSet) {
	a := &c.Agents
	f.StringVar(&a.Listen, "agent-listen", "", "listen address for agents, such as 0.0.0.0:8184; needs --gossip-key-file")
	f.StringVar(&a.OpenFlowListen, "agent-openflow-listen", "0.0.0.0:6654", "listen address for OpenFlow over TLS from nodes with an agent")
	f.Uint16Var(&a.OVSDBPort, "agent-ovsdb-port", agentapi.DefaultOVSDBPort, "port at which agents open OVSDB over TLS")
	f.DurationVar(&a.CertLifetime, "agent-cert-lifetime", 30*24*time.Hour, "lifetime of a node's certificate, at least 10s; agents renew it after half")
	f.StringVar(&c.agentAccount, "agent-service-account", "", "NAMESPACE/NAME of the agents' service account; default: only join tokens are accepted")
	f.StringVar(&a.CAConfigMap, "agent-ca-configmap", defaultCAConfigMap, "ConfigMap in that namespace to which the server CA is written")
	f.BoolVar(&c.plaintext, "plaintext", true, "true: accept OpenFlow without TLS from any host; false: require TLS for OpenFlow and OVSDB; default: accept OpenFlow without TLS only at --openflow-listen")
	f.Lookup("plaintext").DefValue = "" // the default is neither true nor false
}

// checkAgents validates the agent flags and applies --plaintext.
func (c *serverFlags) checkAgents(f *pflag.FlagSet) error {
	a := &c.Agents
	switch {
	case !c.plaintext:
		if a.Listen == "" && (c.OpenFlowTLSListen == "" || c.ManageBridges && c.OVSDBTLSCert == "") {
			return errors.New("--plaintext=false needs --agent-listen, or --openflow-tls-listen and --ovsdb-tls-cert")
		}
		a.TLSOnly, c.OpenFlowListen = true, "-"
	case f.Changed("openflow-listen"):
	case f.Changed("plaintext"):
		c.OpenFlowListen = plaintextListen
	default:
		c.OpenFlowLocalOnly = true
	}
	if a.Listen == "" {
		var errs []error
		f.Visit(func(fl *pflag.Flag) {
			if strings.HasPrefix(fl.Name, "agent-") && fl.Value.String() != fl.DefValue {
				errs = append(errs, fmt.Errorf("--%s has no effect without --agent-listen", fl.Name))
			}
		})
		return errors.Join(errs...)
	}
	for _, l := range []struct{ flag, address string }{{"agent-listen", a.Listen}, {"agent-openflow-listen", a.OpenFlowListen}} {
		if _, _, err := net.SplitHostPort(l.address); err != nil {
			return fmt.Errorf("--%s: %q is not an address of the form HOST:PORT: %s", l.flag, l.address, listenHint(l.flag, l.address))
		}
	}
	namespace, name, _ := strings.Cut(c.agentAccount, "/")
	a.ServiceAccount = kube.ServiceAccount{Namespace: namespace, Name: name}
	switch {
	case c.GossipKeyFile == "":
		return errors.New("--agent-listen needs --gossip-key-file, from which the CAs are derived; create one with: head -c 32 /dev/urandom | base64")
	case a.OVSDBPort == 0 || a.OVSDBPort == c.OVSDBPort:
		return fmt.Errorf("--agent-ovsdb-port: %d must differ from 0 and from --ovsdb-port", a.OVSDBPort)
	case a.CertLifetime < minCertLifetime:
		return fmt.Errorf("--agent-cert-lifetime: %s is less than %s", a.CertLifetime, minCertLifetime)
	case c.agentAccount != "" && (namespace == "" || name == "" || strings.Contains(name, "/")):
		return fmt.Errorf("--agent-service-account: %q is not of the form NAMESPACE/NAME", c.agentAccount)
	}
	return nil
}
