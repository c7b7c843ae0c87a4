package rest

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
)

func networkWithFields(kind, more string) string {
	return fmt.Sprintf(`{"networkId":"n","type":%q,"name":"n","segmentId":"7","mtu":1400,"gatewayIp":"192.0.2.1","defaultRoute":true,
		"cidr":"192.0.2.0/24","ipPool":{"start":"192.0.2.2","end":"192.0.2.9"}%s}`, kind, more)
}

func TestOptionalNetworkFieldsAreShownOnlyIfSetAndTheirChangeIsAnEvent(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	events := l.listen("").placed()
	l.must(201, "POST", networksPath, networkWithFields("VXLAN", `,"physicalNetwork":null,"dhcp":null`))
	plain := string(l.must(200, "GET", networksPath+"/n", "").body)
	if !strings.HasSuffix(plain, `"end":"192.0.2.9"}}`) {
		t.Errorf("the network has fields that ONOS lacks: %s", plain)
	}
	events.until("KUBEVIRT_NETWORK_CREATED")
	for _, field := range []string{`,"physicalNetwork":"lan"`, `,"dedicatedBridge":false`, `,"dedicatedBridge":true`, `,"dhcp":false`, `,"dhcp":true`, ""} {
		l.must(200, "PUT", networksPath+"/n", networkWithFields("VXLAN", field))
		want := strings.TrimSuffix(plain, "}") + field + "}"
		if got := string(l.must(200, "GET", networksPath+"/n", "").body); got != want {
			t.Errorf("network %s, want %s", got, want)
		}
		if e := events.next(); e.name != "KUBEVIRT_NETWORK_UPDATED" || !strings.Contains(e.data, `"new":`+want) {
			t.Errorf("%s: event %+v", field, e)
		}
	}
}

func TestOptionalNetworkFieldsOfAWrongTypeAreRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for field, want := range map[string]string{
		`"physicalNetwork":7`:       "physicalNetwork is a number, a string is needed",
		`"physicalNetwork":["lan"]`: "physicalNetwork is an array, a string is needed",
		`"dedicatedBridge":"no"`:    "dedicatedBridge is a string, true or false is needed",
		`"dhcp":0`:                  "dhcp is a number, true or false is needed",
	} {
		if r := l.must(400, "POST", networksPath, networkWithFields("VLAN", ","+field)); !strings.Contains(string(r.body), want) {
			t.Errorf("%s: %s, want %q", field, r.body, want)
		}
	}
}

func TestOptionalNetworkFieldsWithoutEffectGetAWarning(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for kind, useless := range map[string]string{"VXLAN": "physicalNetwork", "GRE": "physicalNetwork", "VLAN": "dedicatedBridge", "FLAT": "dedicatedBridge"} {
		r := l.must(201, "POST", networksPath, networkWithFields(kind, `,"physicalNetwork":"lan","dedicatedBridge":false,"dhcp":false`))
		warnings := strings.Join(r.header.Values("Warning"), "\n")
		for _, field := range []string{"physicalNetwork", "dedicatedBridge", "dhcp"} {
			if strings.Contains(warnings, field+" has no effect") != (field == useless) {
				t.Errorf("%s, %s: warnings %q", kind, field, warnings)
			}
		}
		l.must(204, "DELETE", networksPath+"/n", "")
	}
}

func TestANewNetworkIsStrictAndNoUpdateChangesThat(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networksPath, networkWithFields("VLAN", `,"strict":false`))
	l.must(200, "PUT", networksPath+"/n", networkWithFields("FLAT", `,"strict":false`))
	if !l.db.Snapshot().Network("n").Strict {
		t.Error("a new network is not strict")
	}
	if _, err := l.store.Update(t.Context(), model.KindNetwork, "n", func(old model.Object) (model.Object, error) {
		old.(*model.Network).Strict = false // as an earlier release stored it
		return old, nil
	}); err != nil {
		t.Fatal(err)
	}
	l.must(200, "PUT", networksPath+"/n", networkWithFields("VLAN", `,"strict":true`))
	if n := l.db.Snapshot().Network("n"); n.Strict || n.Type != model.NetworkVLAN {
		t.Errorf("%+v: want a VLAN network that is not strict", n)
	}
}
