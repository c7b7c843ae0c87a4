package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvnet/integration/netns"
	"kvnet/integration/server"
)

// agentProcess is the agent of a node.
type agentProcess struct {
	s      *site
	node   string
	flags  []string
	cmd    *exec.Cmd // nil: not running
	stdout *os.File  // nil: agent.log
}

// binaryWith is server.Binary with one more environment variable, which parallel tests do not get.
func binaryWith(t *testing.T, assignment string) func() (string, error) {
	return func() (string, error) {
		binary, err := server.Binary()
		if err != nil {
			return "", err
		}
		wrapper := filepath.Join(t.TempDir(), "kvnet")
		return wrapper, os.WriteFile(wrapper, fmt.Appendf(nil, "#!/bin/sh\n%s exec '%s' \"$@\"\n", assignment, binary), 0o755)
	}
}

// token returns a join token from `kvnet agent token`.
func (s *site) token(node string, flags ...string) string {
	s.t.Helper()
	args := append([]string{"agent", "token", node, "--gossip-key-file", filepath.Join(s.Lab.Dir, "gossip.key")}, flags...)
	out, err := exec.CommandContext(s.ctx, s.Binary, args...).Output()
	s.must(err)
	return string(out)
}

// startAgents starts an agent with a valid token on each of the nodes.
func (s *site) startAgents(nodes []string, flags ...string) {
	s.t.Helper()
	for _, node := range nodes {
		s.startAgent(node, s.token(node), flags...)
	}
}

func (s *site) startAgent(node, token string, flags ...string) *agentProcess {
	s.t.Helper()
	a := &agentProcess{s: s, node: node, flags: flags}
	s.agents[node] = a
	a.setToken(token)
	s.t.Cleanup(func() {
		a.kill()
		log, _ := os.ReadFile(a.path("agent.log"))
		if s.t.Failed() || strings.Contains(string(log), "DATA RACE") {
			s.t.Errorf("log of the agent of %s:\n%s", node, log)
		}
	})
	a.start()
	return a
}

func (a *agentProcess) path(name string) string { return filepath.Join(a.s.Node(a.node).Dir, name) }

func (a *agentProcess) setToken(token string) {
	a.s.t.Helper()
	a.s.must(os.WriteFile(a.path("token"), []byte(token), 0o600))
}

func (a *agentProcess) command(args ...string) *exec.Cmd {
	args = append(args, "--state-dir", a.path("agent"), "--ovs-run-dir", a.path(""))
	return a.s.Node(a.node).NS.Command(a.s.ctx, a.s.Binary, args...)
}

func (a *agentProcess) start() {
	a.s.t.Helper()
	args := append([]string{"agent", "--join-token-file", a.path("token")}, a.flags...)
	for _, m := range a.s.Servers {
		args = append(args, "--server", m.Host)
	}
	log, err := os.OpenFile(a.path("agent.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	a.s.must(err)
	defer log.Close()
	cmd := a.command(args...)
	cmd.Stdout = cmp.Or(a.stdout, log)
	cmd.Stderr = log
	a.s.must(netns.Spawn(cmd))
	a.cmd = cmd
}

func (a *agentProcess) kill() {
	if a.cmd != nil {
		_ = a.cmd.Process.Kill() // it may have ended with the context
		_ = a.cmd.Wait()         // reports the signal
		a.cmd = nil
	}
}

// get returns the body of a page at --metrics-listen, and an error unless its status is 200.
func (a *agentProcess) get(path string) (string, error) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		return a.s.Node(a.node).NS.Dial(ctx, network, address)
	}}
	response, err := (&http.Client{Transport: transport, Timeout: timeout}).Get("http://127.0.0.1:9301" + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

func (a *agentProcess) waitPage(path, want string) {
	a.s.t.Helper()
	a.s.eventually(path+" of the agent of "+a.node, func() error {
		page, err := a.get(path)
		if err != nil {
			return err
		}
		return contains(page, want)
	})
}

func (a *agentProcess) certificate() *x509.Certificate {
	a.s.t.Helper()
	pair, err := tls.LoadX509KeyPair(a.path("agent/node.pem"), a.path("agent/node.pem"))
	a.s.must(err)
	return pair.Leaf
}

// waitExpired waits until a certificate has expired.
func waitExpired(cert *x509.Certificate) { time.Sleep(time.Until(cert.NotAfter) + time.Second) }
