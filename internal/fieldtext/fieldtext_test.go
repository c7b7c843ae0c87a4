package fieldtext

import (
	"strings"
	"testing"
)

func TestOnlyPathsAreRenamed(t *testing.T) {
	text := New("{routes[%d].nexthop} %s is outside of {cidr}", 2, "{cidr}")
	if text.Field != "routes[2].nexthop" || text.String() != "routes[2].nexthop {cidr} is outside of cidr" {
		t.Errorf("%s: %s", text.Field, text)
	}
	text = text.Renamed(strings.ToUpper)
	if text.Field != "ROUTES[2].NEXTHOP" || text.String() != "ROUTES[2].NEXTHOP {cidr} is outside of CIDR" {
		t.Errorf("renamed, %s: %s", text.Field, text)
	}
	if text := New("the network has no {cidr6}"); text.Field != "" {
		t.Errorf("%q is about the field %s", text, text.Field)
	}
}
