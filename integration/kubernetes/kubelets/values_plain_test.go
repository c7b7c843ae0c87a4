package kubelets

import (
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
)

func TestPlainNetworksAreOffUnlessTheValueIsSet(t *testing.T) {
	tools := testcluster.Tools(t)
	for flags, want := range map[string]bool{"": false, "--set plainNetworks=null": false, "--set plainNetworks=true": true} {
		if got := strings.Contains(tools.Run(t, render+flags), "KVNET_PLAIN_NETWORKS"); got != want {
			t.Errorf("%q: the servers have the setting: %t, want %t", flags, got, want)
		}
	}
}
