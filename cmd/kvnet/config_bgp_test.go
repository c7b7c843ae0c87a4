package main

import (
	"reflect"
	"strings"
	"testing"

	"kvnet/server/bgp"
)

func TestBGPMeansTheSameInAFileAsInTheFlag(t *testing.T) {
	const text = `{asn: 4200000001, restartTime: 10m, peers: [{address: "2001:db8::1", asn: 64500, network: 010, hops: 2, source: "2001:db8::/64", passwordFile: p}]}`
	want, err := bgp.Settings{ASN: 4200000001, RestartTime: "10m", Peers: []bgp.PeerSettings{
		{Address: "2001:db8::1", ASN: 64500, Network: "010", Hops: new(int64(2)), Source: "2001:db8::/64", PasswordFile: "p"},
	}}.Config()
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"--bgp", text}, {"--config", file(t, "bgp: "+text)}, {"--config", file(t, "bgp: '"+text+"'")}} {
		if c, err := loaded(t, args...); err != nil || !reflect.DeepEqual(c.BGP, want) {
			t.Errorf("%s: %+v, %v", args, c.BGP, err)
		}
	}
}

func TestABadBGPSettingIsRefusedWithItsFieldAndCause(t *testing.T) {
	const valid = "address: 192.0.2.1, asn: 64500, network: outside"
	peers := func(entries ...string) string {
		return "{asn: 64512, peers: [{" + strings.Join(entries, "}, {") + "}]}"
	}
	for text, want := range map[string]string{
		"[]":                              "must be a mapping",
		"{peers: [{" + valid + "}]}":      "asn is required",
		"{asn: 1.5}":                      "asn must be a whole number",
		"{asn: 4294967295}":               "asn 4294967295 is not from 1 to 4294967294",
		"{asn: 64512.100}":                "write 4227858532",
		"{asn: 23456}":                    "asn 23456 is reserved",
		"{asn: 64512}":                    "peers has 0 entries, but needs 1 to 32",
		"{asn: 64512, restartTime: 2h}":   `restartTime "2h" is not a duration from 1s to 4095s`,
		"{asn: 64512, restartTime: 120}":  `restartTime "120" is not a duration`,
		peers(valid + ", password: hush"): `there is no field "password"`,
		peers(valid + ", passwordFile: "): "passwordFile has no value",
		peers(valid + ", hops: 0"):        "peers[0].hops 0 is not from 1 to 255",
		peers(valid + ", source: '::1'"):  `peers[0].source "::1" is not an IPv4 address or prefix`,
		peers(valid + ", source: eth0"):   `peers[0].source "eth0" is not`,
		peers(valid, "address: router"):   `peers[1].address "router" is not a unicast IP address`,
		peers("address: 224.0.0.5"):       "peers[0].address",
		peers("address: 'fe80::1'"):       "must not be link-local",
		peers("address: 192.0.2.1"):       "peers[0].asn is required",
		peers(valid, valid):               "peers[1].address 192.0.2.1 is that of an earlier entry",

		peers("address: 192.0.2.1, asn: 1"):                          "peers[0].network is required",
		peers(valid, "address: 192.0.2.1, asn: 1, network: b"):       "peers[1].address 192.0.2.1 is that of an earlier entry",
		peers("address: 192.0.2.1, asn: 64512, network: a, hops: 2"): "peers[0].hops has no effect",

		peers(valid + ", evpn: {vteps: [10.1.0.0/24]}"):                    "peers[0].evpn.vnis has 0 entries",
		peers(valid + ", evpn: {vnis: ['1']}"):                             "peers[0].evpn.vteps has 0 entries",
		peers(valid + ", evpn: {vnis: [9-1], vteps: [10.1.0.0/24]}"):       `peers[0].evpn.vnis[0] "9-1" is not a VNI`,
		peers(valid + ", evpn: {vnis: ['8388608'], vteps: [10.1.0.0/24]}"): "is not a VNI from 1 to 8388607",
		peers(valid + ", evpn: {vnis: ['1'], vteps: [0.0.0.0/0]}"):         `peers[0].evpn.vteps[0] "0.0.0.0/0" is not a prefix that is longer than /0`,
		peers(valid + ", port: 65536"):                                     "peers[0].port 65536 is not from 1 to 65535",
		peers(valid + ", listen: true"):                                    "peers[0].port is required with listen",
		peers(valid + ", listen: true, port: 1179"):                        "peers[0].passwordFile is required with listen",
	} {
		_, err := loaded(t, "--bgp", text)
		if err == nil || !strings.HasPrefix(err.Error(), "--bgp: ") || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
