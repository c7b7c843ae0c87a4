package external_test

import (
	"net/netip"
	"testing"

	"kvnet/handlers/external"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

func TestARoutedPrefixCountsTowardsTheIngressLimit(t *testing.T) {
	l := handlertest.NewCloud(t, external.New())
	l.Edit("r1", func(r *model.Router) { r.RouteExternal, r.Bandwidth.IngressKbps = true, new(int32(1000)) })
	l.Decide("r1", func(s *model.RouterStatus) { s.Routed = []netip.Prefix{netip.MustParsePrefix("10.10.0.0/24")} })
	want(l, "a1 table=5,", "nw_dst=10.10.0.0/24", "resubmit(,252)")

	l.Edit("r1", func(r *model.Router) { r.RouteExternal = false })
	l.HasNot("before the leader has cleared the status", "nw_dst=10.10.0.0/24")
}
