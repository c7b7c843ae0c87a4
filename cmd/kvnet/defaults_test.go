package main

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
)

func TestPlaintextOpenFlowLeavesLoopbackOnlyIfAsked(t *testing.T) {
	const agents = "--agent-listen=0.0.0.0:8184 --gossip-key-file=key"
	for args, want := range map[string]string{
		"":                               "127.0.0.1:6653",
		agents:                           "127.0.0.1:6653",
		agents + " --plaintext=false":    "-",
		"--plaintext=true":               "0.0.0.0:6653",
		"--openflow-listen=0.0.0.0:6653": "0.0.0.0:6653",
		"--openflow-listen=127.0.0.1:1 --plaintext=true": "127.0.0.1:1",
		"--config=" + file(t, "plaintext: true\n"):       "0.0.0.0:6653",
	} {
		if c, err := loaded(t, strings.Fields(args)...); err != nil || c.OpenFlowListen != want {
			t.Errorf("%q: %s, %v, want %s", args, c.OpenFlowListen, err, want)
		}
	}
}

func TestTrafficMetricsLeaveLoopbackOnlyIfAsked(t *testing.T) {
	for _, c := range []struct {
		host   string
		args   []string
		status int
	}{
		{"127.0.0.1", nil, http.StatusOK},
		{"127.0.0.1", []string{"--metrics-traffic=false"}, http.StatusNotFound},
		{"0.0.0.0", nil, http.StatusNotFound},
		{"0.0.0.0", []string{"--metrics-traffic"}, http.StatusOK},
	} {
		address := freePort(t)
		_, port, _ := net.SplitHostPort(address)
		start(t, t.TempDir(), append(c.args, "--metrics-listen", net.JoinHostPort(c.host, port))...)
		for path, want := range map[string]int{"/metrics": http.StatusOK, "/metrics/traffic": c.status} {
			response, err := http.Get("http://" + address + path)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(response.Body)
			response.Body.Close()
			if err != nil || response.StatusCode != want || want != http.StatusOK && !strings.Contains(string(body), "--metrics-traffic") {
				t.Errorf("%s on %s with %q: %d, %v, want %d", path, c.host, c.args, response.StatusCode, err, want)
			}
		}
	}
}

func TestAdminPasswordFileEndsTheDefaultAccounts(t *testing.T) {
	c := start(t, t.TempDir(), "--admin-password-file", file(t, "secret\n"))
	for login, want := range map[string]int{"admin:secret": http.StatusOK, "onos:rocks": http.StatusUnauthorized} {
		response, err := http.Get("http://" + login + "@" + c.restListen + "/onos/kubevirtnetworking/network")
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%s: %d, want %d", login, response.StatusCode, want)
		}
	}
}
