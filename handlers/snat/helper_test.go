package snat_test

import (
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/snat"
	"kvnet/model"
)

func TestHelpersFollowThePolicyAndSNAT(t *testing.T) {
	l := handlertest.NewCloud(t, snat.NewHelpers())
	l.Put(&model.Policy{})
	l.Has("FTP", "tp_dst=21,actions=resubmit(,24),ct(commit,zone=1,")
	l.Has("TFTP", "tp_dst=69,actions=resubmit(,24),ct(commit,zone=1,")
	l.Put(&model.Policy{NoHelpers: true})
	l.Want("turned off", "", "")
	l.Put(&model.Policy{})
	l.Edit("r1", func(r *model.Router) { r.EnableSNAT = false })
	l.Want("without SNAT", "", "")
}
