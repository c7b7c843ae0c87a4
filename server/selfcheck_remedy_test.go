package server

import (
	"strings"
	"testing"

	"kvnet/northbound/api"
)

func TestTheRemedyForAServerOfAnotherVersionIsTheUpgrade(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{remedyForStopped(api.Member{Version: "v1"}, "v3"), "start it with version v3, in place of v1; "},
		{remedyForStopped(api.Member{Version: "v3"}, "v3"), "start it again; "},
		{remedyForStopped(api.Member{}, "v3"), "start it again; "},
		{remedyForDifference(api.Member{Version: "v2"}, "v3"), "finish the upgrade"},
		{remedyForDifference(api.Member{Version: "v3"}, "v3"), "give all servers the same"},
	} {
		if !strings.HasPrefix(c.got, c.want) {
			t.Errorf("the remedy is %q, want %q", c.got, c.want)
		}
	}
}
