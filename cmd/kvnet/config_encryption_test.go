package main

import (
	"strings"
	"testing"
)

func TestEncryptionIsRefusedWhereItCannotWork(t *testing.T) {
	const valid = "--encrypt-tunnels --gossip-key-file=key --agent-listen=127.0.0.1:8184 --plaintext=false "
	for args, want := range map[string]string{
		valid:                            "",
		"--wireguard-port=51820":         "",
		"--wireguard-port=0":             "not a valid port",
		"--encrypt-tunnels":              "needs --agent-listen",
		valid + "--plaintext=true":       "needs --plaintext=false",
		valid + "--manage-bridges=false": "needs --manage-bridges=true",
		valid + "--datapath-type=netdev": "needs the kernel datapath",
		valid + "--wireguard-port=4789":  "must differ from --vxlan-port",
	} {
		_, err := loaded(t, strings.Fields(args)...)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
}
