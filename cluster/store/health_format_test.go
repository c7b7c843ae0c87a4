package store

import (
	"net/netip"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

func TestAStoredMemberStaysDraining(t *testing.T) {
	var got model.LoadBalancerStatus
	if err := decodeValue(testsample.Read(t, "testdata/format-1-draining-member.json"), &got); err != nil {
		t.Fatal(err)
	}
	if h := got.HealthOf(netip.MustParseAddr("10.0.0.10")); h.State != model.MemberDown || !h.Draining {
		t.Errorf("the member is %+v", h)
	}
	if version := versionOf(&got); version != schemaVersion {
		t.Errorf("it is stored with version %d, which an earlier release cannot read after a rollback", version)
	}
}

func TestAStoredLoadBalancerHasPreservedClientAddresses(t *testing.T) {
	var got model.LoadBalancerStatus
	if err := decodeValue(testsample.Read(t, "testdata/format-1-has-preserved.json"), &got); err != nil {
		t.Fatal(err)
	}
	if !got.HasPreserved || versionOf(&got) != schemaVersion {
		t.Errorf("the status is %+v, in version %d", got, versionOf(&got))
	}
}
