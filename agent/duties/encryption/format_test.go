package encryption

import (
	"net/netip"
	"path/filepath"
	"testing"

	"kvnet/agent/duty"
	"kvnet/agent/host/ovs"
	"kvnet/internal/test/testsample"
	"kvnet/model"
	"kvnet/southbound/externalids"
)

func TestAReleasedReportStaysUntilEncryptionIsOff(t *testing.T) {
	socket := testsample.ServeDatabase(t, "../../../southbound/vswitch/testdata/format-1-v0.8.0.backup")
	db := ovs.NewDatabase(filepath.Dir(socket))
	db.Connect(t.Context())
	defer db.Close()
	must(t, db.Snapshot().Err)
	root := db.Snapshot().Root

	const ofAnotherDuty = externalids.AgentTunnelSource
	if unknown := duty.ClearReport(root, append(new(Duty).Info().Keys, ofAnotherDuty)...); len(unknown) > 0 {
		t.Errorf("the duty does not declare the keys of %v", unknown)
	}
	same := model.EncryptionReport{
		Step: model.EncryptionSend, PublicKey: "L+V9o0fNYkMVKNqsX7spBzD/9oSvxM/C7ZCZX1jLO3Q=",
		TunnelPorts: []uint16{4789, 6081},
		Unreachable: []netip.Addr{netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("192.0.2.12")},
	}
	if ops := duty.ReportOperations(root, resultOf(same, nil).Report); len(ops) > 0 {
		t.Errorf("an unchanged report writes %+v", ops)
	}

	off := resultOf(model.EncryptionReport{}, nil)
	must(t, db.Transact(t.Context(), duty.ReportOperations(root, off.Report)...))
	if left := duty.ClearReport(db.Snapshot().Root, ofAnotherDuty); len(left) > 0 {
		t.Errorf("without encryption, the keys of %v are left", left)
	}
}
