package api

import (
	"strings"
	"testing"

	"kvnet/model"
)

func networkWithOptions(options string) []byte {
	return []byte(`{"networkId":"n","type":"FLAT","name":"n","mtu":1500,"gatewayIp":"10.0.0.1","defaultRoute":true,"cidr":"10.0.0.0/24",` +
		`"ipPool":{"start":"10.0.0.2","end":"10.0.0.9"},"dhcpOptions":` + options + `}`)
}

func TestDHCPOptionsAreStoredAndShown(t *testing.T) {
	const all = `{"hostName":true,"domainName":"a.test","searchDomains":["b.test","a.test"],"ntpServers":["10.0.0.3","10.0.0.2"],` +
		`"bootServer":"10.0.0.4","bootFile":"pxe/boot.0"}`
	for written, want := range map[string]string{
		all: all,
		`{"searchDomains":["a","a"],"ntpServers":["10.0.0.2","10.0.0.2"]}`: `{"searchDomains":["a"],"ntpServers":["10.0.0.2"]}`,
		`{"hostName":false,"domainName":"","searchDomains":[]}`:            "null",
	} {
		n, err := Decode[Network](networkWithOptions(written))
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := Marshal(NetworkOf(n.Apply(nil).(*model.Network)).DHCPOptions); string(got) != want {
			t.Errorf("%s is shown as %s", written, got)
		}
	}
}

func TestBadDHCPOptionsAreRefusedWithFieldAndCause(t *testing.T) {
	times := func(n int, item string) string {
		return "[" + strings.TrimSuffix(strings.Repeat(`"`+item+`",`, n), ",") + "]"
	}
	label := strings.Repeat("a", 63)
	for options, want := range map[string]string{
		`true`:                                      "dhcpOptions is a boolean, an object is needed",
		`{"hostName":"vm1"}`:                        "dhcpOptions.hostName is a string, true or false is needed",
		`{"domainName":"a;reboot"}`:                 `dhcpOptions.domainName "a;reboot" is not a domain name: only ASCII letters`,
		`{"domainName":"a.test."}`:                  "ends with a dot",
		`{"domainName":"-a.test"}`:                  "a label begins or ends with a hyphen",
		`{"domainName":"a` + label + `"}`:           "a label has 64 bytes, but the limit is 63",
		`{"searchDomains":"a.test"}`:                "dhcpOptions.searchDomains is a string, an array is needed",
		`{"searchDomains":["a",5]}`:                 "dhcpOptions.searchDomains[1] is a number, a string is needed",
		`{"searchDomains":["a",""]}`:                `dhcpOptions.searchDomains[1] "" is not a domain name: it is empty`,
		`{"searchDomains":` + times(4, label) + `}`: "dhcpOptions.searchDomains takes 260 bytes in a lease, but the limit is 255",
		`{"ntpServers":["pool.ntp.test"]}`:          "dhcpOptions.ntpServers[0]",
		`{"ntpServers":["2001:db8::1"]}`:            "dhcpOptions.ntpServers[0] 2001:db8::1 is not a unicast IPv4 address",
		`{"bootServer":"255.255.255.255"}`:          "dhcpOptions.bootServer 255.255.255.255 is not a unicast IPv4 address",
		`{"bootFile":"a\nb"}`:                       "not printable ASCII",
		`{"bootFile":"aa` + label + label + `"}`:    "dhcpOptions.bootFile has 128 bytes, but the limit is 127",
	} {
		if _, err := Decode[Network](networkWithOptions(options)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", options, err, want)
		}
	}
}
