package explain

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
)

func TestTraceShowsALease(t *testing.T) {
	const want = "responds with address 10.0.1.11/24, DNS servers 8.8.8.8 8.8.4.4, host name a, boot file boot.0"
	for _, kind := range []model.NetworkType{model.NetworkVXLAN, model.NetworkVLAN} {
		s := newSite(kind)
		s.network.DHCPOptions = model.DHCPOptions{HostName: true, BootFile: "boot.0"}
		for _, to := range []string{"255.255.255.255", "10.0.1.1"} {
			got, err := Trace(t.Context(), s.sources(t), api.TraceQuery{From: "a", To: to, Protocol: model.ProtocolUDP, Port: 67})
			if err != nil || !got.Works || !strings.HasSuffix(got.Request.End, want) {
				t.Errorf("%s to %s: works %t, %q, %v", kind, to, got.Works, got.Request.End, err)
			}
		}
		s.network.DHCP = new(false)
		_, err := Trace(t.Context(), s.sources(t), api.TraceQuery{From: "a", To: "255.255.255.255", Protocol: model.ProtocolUDP, Port: 67})
		if err == nil || !strings.Contains(err.Error(), "a server in its network") {
			t.Errorf("%s without DHCP: %v", kind, err)
		}
	}
}
