// Package testagent runs "kvnet agent" on a node of a lab.
package testagent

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
	"syscall"
	"testing"

	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

var timeout = ovs.Patience(testenv.Timeout)

// Process is the agent of a node. Each method fails the test if it fails.
type Process struct {
	Flags  []string
	Cmd    *exec.Cmd // nil: not running
	Stdout *os.File  // nil: agent.log

	t       testing.TB
	ctx     context.Context
	node    *lab.Node
	servers func() []*server.Server
}

// New returns an agent that is not running yet, and ends with the test. At each start it is told of the current servers,
// and runs the binary of the first.
func New(t testing.TB, ctx context.Context, node *lab.Node, servers func() []*server.Server) *Process {
	a := &Process{t: t, ctx: ctx, node: node, servers: servers}
	t.Cleanup(func() {
		a.Kill()
		log, err := os.ReadFile(a.Path("agent.log"))
		if err == nil && (t.Failed() || strings.Contains(string(log), "DATA RACE")) {
			t.Errorf("log of the agent of %s:\n%s", node.Name, log)
		}
	})
	return a
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// JoinToken returns a token from "kvnet agent token".
func JoinToken(t testing.TB, ctx context.Context, binary string, l *lab.Lab, node string, flags ...string) string {
	t.Helper()
	args := append([]string{"agent", "token", node, "--gossip-key-file", filepath.Join(l.Dir, "gossip.key")}, flags...)
	out, err := exec.CommandContext(ctx, binary, args...).Output()
	check(t, err)
	return string(out)
}

// Path returns the path of a file in the node's directory.
func (a *Process) Path(name string) string { return filepath.Join(a.node.Dir, name) }

// SetToken replaces the join token.
func (a *Process) SetToken(token string) {
	a.t.Helper()
	check(a.t, os.WriteFile(a.Path("token"), []byte(token), 0o600))
}

// Command returns a command of kvnet on the node, with the agent's directories.
func (a *Process) Command(args ...string) *exec.Cmd {
	args = append(args, "--state-dir", a.Path("agent"), "--ovs-run-dir", a.node.Dir)
	return a.node.NS.Command(a.ctx, a.servers()[0].Binary, args...)
}

// Start starts a stopped agent.
func (a *Process) Start() {
	a.t.Helper()
	check(a.t, a.Launch())
}

// Launch is Start that returns its error.
func (a *Process) Launch() error {
	args := append([]string{"agent", "--join-token-file", a.Path("token")}, a.Flags...)
	for _, s := range a.servers() {
		args = append(args, "--server", s.Host)
	}
	log, err := os.OpenFile(a.Path("agent.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := a.Command(args...)
	cmd.Stdout = cmp.Or(a.Stdout, log)
	cmd.Stderr = log
	if err := netns.Spawn(cmd); err != nil {
		return err
	}
	a.Cmd = cmd
	return nil
}

// Stop sends a signal, and waits for the agent's end.
func (a *Process) Stop(signal syscall.Signal) {
	if a.Cmd != nil {
		_ = a.Cmd.Process.Signal(signal) // it may have ended
		_ = a.Cmd.Wait()                 // reports the signal
		a.Cmd = nil
	}
}

// Kill is Stop with SIGKILL.
func (a *Process) Kill() { a.Stop(syscall.SIGKILL) }

// Get returns the body of a page at --metrics-listen, and an error unless its status is 200.
func (a *Process) Get(path string) (string, error) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		return a.node.NS.Dial(ctx, network, address)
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

// WaitPage waits until such a page contains a text.
func (a *Process) WaitPage(path, want string) {
	a.t.Helper()
	testenv.Within(a.t, timeout, path+" of the agent of "+a.node.Name, func() error {
		page, err := a.Get(path)
		if err == nil && !strings.Contains(page, want) {
			err = fmt.Errorf("%q is not in %q", want, page)
		}
		return err
	})
}

// Certificate returns the node's current certificate.
func (a *Process) Certificate() *x509.Certificate {
	a.t.Helper()
	pair, err := tls.LoadX509KeyPair(a.Path("agent/node.pem"), a.Path("agent/node.pem"))
	check(a.t, err)
	return pair.Leaf
}
