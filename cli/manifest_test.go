package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"kvnet/internal/document"
	"kvnet/internal/textfile/textfiletest"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
)

const (
	networkText  = "networkId: n\nname: n\ntype: VXLAN\nsegmentId: 7\nmtu: 1450\ncidr: 10.10.0.0/24\ngatewayIp: 10.10.0.1\ndefaultRoute: false\nipPool: {start: 10.10.0.10, end: 10.10.0.99}\n"
	portText     = "vmName: vm\nnetworkId: n\nmacAddress: fa:16:3e:00:00:01\nipAddress: auto\n"
	groupText    = "id: g\nname: g\nrules:\n- id: r\n  securityGroupId: g\n  direction: ingress\n  protocol: TCP\n"
	balancerText = "name: l\nnetworkId: n\nvip: 10.10.0.5\nhealthCheck: {type: TCP, port: 80}\n"
)

func changed(text, from, to string) string {
	if !strings.Contains(text, from) {
		panic(from)
	}
	return strings.Replace(text, from, to, 1)
}

// planned returns the objects of files as an empty server would store them, and their warnings.
func planned(stdin string, files ...string) (objects, warnings string, err error) {
	if files == nil {
		files = []string{"-"}
	}
	m, err := ReadManifest(files, strings.NewReader(stdin), nil)
	if err != nil {
		return "", "", err
	}
	p := emptyPlanner()
	p.set(networks, "n", api.NetworkOf(knownNetwork))
	var out, errOut strings.Builder
	for _, o := range m.objects {
		c, err := o.kind.store.plan(o, nil, p)
		if err != nil {
			return "", "", locate(o.node, o.String(), err)
		}
		Session{Err: &errOut}.warn(c.object, nil)
		if err := json.NewEncoder(&out).Encode(c.after); err != nil {
			return "", "", err
		}
	}
	return out.String(), errOut.String(), nil
}

var ordinaryForms = [][2]string{
	{networkText, `{"networkId":"n","name":"n","type":"VXLAN","segmentId":"7","mtu":1450,"cidr":"10.10.0.0\/24","gatewayIp":"10.10.0.1","defaultRoute":false,"ipPool":{"start":"10.10.0.10","end":"10.10.0.99"}}`},
	{networkText, changed(networkText, "VXLAN", "vxlan")},
	{networkText, changed(networkText, "false", "no")},
	{networkText, changed(networkText, "false", `"OFF"`)},
	{networkText, changed(networkText, "1450", `"01450"`)},
	{networkText, changed(networkText, "1450", "1450.0")},
	{networkText, changed(networkText, "segmentId: 7", "segmentId: 7.0")},
	{networkText, changed(networkText, "10.10.0.1\n", "' 10.10.0.1 '\n")},
	{networkText, "kind: Network\n" + networkText},
	{networkText + "dhcp: true", networkText + "dhcp: yes"},
	{changed(networkText, "name: n", `name: "True"`), changed(networkText, "name: n", "name: True")},
	{portText, changed(portText, "fa:16:3e:00:00:01", "FA-16-3E-00-00-01")},
	{portText, changed(portText, "fa:16:3e:00:00:01", "fa16.3e00.0001")},
	{portText, changed(portText, "auto", "Auto")},
	{portText, portText + "securityGroups:\n"},
	{portText, "x-common: &c {networkId: n, ipAddress: auto}\nports: [{<<: *c, vmName: vm, macAddress: fa:16:3e:00:00:01}]\nrouters:\n"},
	{groupText, groupText + "  description: web\n  tenant_id: null\ndescription:\n"},
	{balancerText, changed(balancerText, "TCP", "tcp")},
	{"{id: a, name: a}\n---\n{id: b, name: b}", "{\n  \"id\": \"a\",\n  \"name\": \"a\"\n}\n{\"id\": \"b\", \"name\": \"b\"}\n"},
	{"[]", "networks: []"},
	{balancerText, balancerText + "sessionAffinity: false"},
	{balancerText, balancerText + "sessionAffinity: Off"},
	{groupText + "  remoteIpPrefix: 10.0.0.0/8", groupText + "  remoteIpPrefix: 10.0.0.0/8\n  remoteGroupId: null\n  etherType: null"},
	{"{name: l, networkId: n, members: []}", "{name: l, networkId: n, vip: AUTO}"},
	{"{name: r, external: n}", "{name: r, mac: auto, external: {network: n, ip: auto}}"},
	{"{name: a, cidr: 10.1.0.0/24}", "{name: a, cidr: 10.1.0.0/24, segmentId: auto}"},
}

func TestOrdinaryFormsGiveTheSameObjects(t *testing.T) {
	for _, pair := range ordinaryForms {
		want, _, err := planned(pair[0])
		if err != nil {
			t.Fatal(err)
		}
		if got, warnings, err := planned(pair[1]); err != nil || got != want || warnings != "" {
			t.Errorf("%s\ngives %s%s%v\nwant  %s", pair[1], got, warnings, err, want)
		}
	}
	want, _, _ := planned(networkText)
	for form, file := range textfiletest.Files(t, networkText) {
		if got, _, err := planned("", file); err != nil || got != want {
			t.Errorf("%s: %s, %v", form, got, err)
		}
	}
}

func TestAnEmptyFieldIsAcceptedIfItsAbsenceAllowsNoMore(t *testing.T) {
	gre, anyProtocol := changed(groupText, "TCP", "47"), changed(groupText, "  protocol: TCP\n", "")
	for _, c := range [][2]string{
		{groupText + "  remoteIpPrefix: 10.0.0.0/8\n", "  remoteGroupId"},
		{groupText + "  remoteGroupId: g\n", "  remoteIpPrefix"},
		{groupText, "  etherType"},
		{groupText + "  portRangeMin: 22\n", "  portRangeMax"},
		{groupText + "  portRangeMax: 22\n", "  portRangeMin"},
		{gre, "  portRangeMin"},
		{anyProtocol, "  portRangeMax"},
		{"name: a\ncidr: 10.1.0.0/24\ntype: FLAT\nphysicalNetwork: p\n", "segmentId"},
		{balancerText, "sessionAffinity"},
		{networkText, "dhcp"},
		{portText, "portNumber"},
		{"vmName: vm\nrouterName: r\nnetworkName: n\n", "fixedIp"},
		{"hostname: w\ntype: OTHER\nmanagementIp: 127.0.0.1\n", "dataIp"},
	} {
		want, _, err := planned(c[0])
		if err != nil {
			t.Fatal(err)
		}
		for _, empty := range []string{":", `: ""`, ": null"} {
			got, _, err := planned(c[0] + c[1] + empty)
			// An empty text is stored, and means the same as none.
			if got = strings.Replace(got, `,"`+strings.TrimSpace(c[1])+`":""`, "", 1); err != nil || got != want {
				t.Errorf("%s\ngives %s%v\nwant  %s", c[0]+c[1]+empty, got, err, want)
			}
		}
	}
}

// Every field of every kind is left out, emptied and given a wrong value.
func TestNoMessageQuotesONOS(t *testing.T) {
	java := regexp.MustCompile(`(?i)kubevirt|cannot be null|Malformed|Invalid IP|Specified MAC`)
	for _, file := range []string{
		networkText + "dnses: [10.0.0.1]\nhostRoutes: [{destination: 10.9.0.0/24, nexthop: 10.10.0.2}]", changed(networkText, "VXLAN", "VLAN"),
		portText + "allowedAddresses: [10.0.0.1/32]\ndeviceId: of:1", groupText + "  remoteIpPrefix: 10.0.0.0/8",
		balancerText + "members: [10.0.0.1]\nsourceRanges: [10.0.0.0/8]\nrules: [{protocol: TCP, portRangeMin: 1, portRangeMax: 1}]",
		"{name: r, mac: 02:00:00:00:00:01, external: {network: n, ip: 10.10.0.7}, peerRouter: {ip: 10.10.0.1, mac: 02:00:00:00:00:02}," +
			" routes: [{destination: 10.9.0.0/24, nexthop: 10.10.0.2}]}",
		"{id: f, routerName: r, networkName: n, floatingIp: 10.10.0.7, fixedIp: 10.0.0.1}",
		"{hostname: w, type: WORKER, managementIp: 127.0.0.1, dataIp: 127.0.0.1, phyIntfs: [{network: p, intf: eth1}]}",
	} {
		refused := 0
		for _, at := range regexp.MustCompile(`\w+: \[?([\w.:/]+)`).FindAllStringSubmatchIndex(file, -1) {
			for _, text := range []string{
				file[:at[0]] + strings.TrimLeft(file[at[1]:], ", "),
				file[:at[2]] + "''" + file[at[3]:], file[:at[2]] + "x" + file[at[3]:], file[:at[2]] + "10.1.2.3" + file[at[3]:],
			} {
				if _, _, err := planned(text); err != nil {
					if refused++; java.MatchString(err.Error()) {
						t.Errorf("%s\ngives %v", text, err)
					}
				}
			}
		}
		if refused == 0 {
			t.Errorf("no variant is refused of\n%s", file)
		}
	}
}

const physicalText = "name: a\ncidr: 10.1.0.0/24\nphysicalNetwork: lan\n"

var mistakes = map[string]string{
	physicalText + "segmentId:":                                              "line 4: network: segmentId has no value, which would put the network on the untagged wire",
	physicalText + "segmentId: ''":                                           "line 4: network: segmentId has no value",
	physicalText + "segmentId: null":                                         "line 4: network: segmentId has no value",
	physicalText + "segmentId: 0":                                            `line 4: network: segmentId "0" is not a number from 1 to 4094`,
	physicalText + "segmentId: auto":                                         "line 4: network: segmentId is auto, which only a tunnel network allows",
	groupText + "  remoteIpPrefix: 10.1.2.0":                                 "rules[0].remoteIpPrefix 10.1.2.0 has no prefix length: add the length of its network, or write 10.1.2.0/32",
	groupText + "  remoteIpPrefix:\n  remoteGroupId:":                        "rules[0].remoteIpPrefix is empty",
	groupText + "  portRangeMin: 0\n  portRangeMax:":                         "rules[0].portRangeMax is empty",
	groupText + "  portRangeMin: false":                                      "rules[0].portRangeMin needs a whole number",
	changed(groupText, "TCP", "ICMP") + "  portRangeMin: 3\n  portRangeMax:": "rules[0].portRangeMax is empty",
	changed(portText, "auto", "10.10.0.5/24"):                                `ipAddress "10.10.0.5/24" is not an IP address: write 10.10.0.5 without the length`,
	changed(networkText, "10.10.0.1\n", "auto\n"):                            `gatewayIp "auto" is not an IP address: kvnet does not allocate this one`,
	"{id: f, routerName: r, fixedIp: auto}":                                  "fixedIp is auto, which needs vmName",
	"{name: n, cidr: 10.10.0.5/24}":                                          "cidr 10.10.0.5/24 has host bits: write 10.10.0.0/24; nothing",
	groupText + "  remoteIpPrefix:\n":                                        "line 8: security-group: rules[0].remoteIpPrefix is empty",
	groupText + "  remoteGroupId: ''\n":                                      `line 8: security-group "g": rules[0].remoteGroupId is empty`,
	groupText + "  portRangeMin:\n  portRangeMax:\n":                         "line 8: security-group: rules[0].portRangeMin is empty",
	changed(groupText, "TCP", ""):                                            "line 7: security-group: rules[0].protocol is empty",
	changed(groupText, "TCP", `""`):                                          `line 7: security-group "g": rules[0].protocol is empty`,
	groupText + "  remoteIpPrefx:\n":                                         "line 8: security-group: there is no field rules[0].remoteIpPrefx; did you mean remoteIpPrefix?",
	groupText + "  remoteIpPrefix: 10.0.0/8\n":                               "line 8: security-group: rules[0].remoteIpPrefix \"10.0.0/8\" is not an IP prefix",
	groupText + "-\n":                                                        "line 8: security-group: rules[1] needs an object, not nothing",
	balancerText + "sourceRanges:\n":                                         "line 5: loadbalancer: sourceRanges is empty",
	changed(portText, "auto", ""):                                            `line 4: port: ipAddress is empty: give it an address or "auto"`,
	changed(networkText, "VXLAN", "vxlna"):                                   `type "vxlna" is not one of VXLAN, GRE, GENEVE, FLAT, VLAN`,
	balancerText + "sessionAffinity: true":                                   `line 5: loadbalancer: sessionAffinity needs a whole number of seconds, or a duration such as 10m, not "true"`,
	changed(networkText, "1450", "1.450"):                                    `line 5: network: mtu needs a whole number, not "1.450"`,
	changed(networkText, "1450", "9.000"):                                    `line 5: network: mtu needs a whole number, not "9.000"`,
	changed(networkText, "1450", "4294968746"):                               "line 5: network: mtu needs a whole number that fits",
	changed(networkText, "1450", ""):                                         "line 5: network: mtu has no value",
	changed(networkText, "segmentId: 7", "segmentId:"):                       "line 4: network: segmentId has no value",
	changed(networkText, "false", "2"):                                       `line 8: network: defaultRoute needs true or false, not "2"`,
	changed(networkText, "gatewayIp", "gatewayIP"):                           "line 7: network: there is no field gatewayIP; did you mean gatewayIp?",
	changed(networkText, "cidr", "CIDR"):                                     "line 6: network: there is no field CIDR; did you mean cidr?",
	changed(networkText, "10.10.0.99", "x"):                                  "line 9: network: ipPool.end \"x\" is not an IP address",
	networkText + "dnses: 10.0.0.53":                                         "line 10: network: dnses needs a list",
	"networks:\n" + manyNetworks(40) + "- {mtu: big}":                        `line 42: network: mtu needs a whole number, not "big"`,
	"networks:\n  name: n\n  cidr: 10.0.0.0/24":                              "line 1: networks needs a list",
	"netwroks:\n- name: n":                                                   `line 1: there is no kind "netwroks"; did you mean networks?`,
	"networks:\n\t- name: n":                                                 "line 2: the indentation has a tab",
	"nodes:\n- hostname: w\n  type: WORKER\n  managementIp: x":               "line 4: node: managementIp \"x\" is not an IP address",
	portText + "---\n" + portText:                                            `line 6: port "fa:16:3e:00:00:01" is defined twice: the first is at line 1`,
	strings.Repeat(portText, 1000):                                           `line 5: "vmName" is already defined at line 1`,
	"{name: n, cidr: 'fd00::/64'}":                                           "write it as cidr6",
	"{name: n, cidr: 10.0.0.0/24, type: VLAN}":                               "segmentId is required for type VLAN: write the VLAN id",
	"name: r\nexternal: outsdie":                                             `line 2: router "r": external: there is no network "outsdie"`,
	"{vmName: vm, routerName: r}":                                            "networkName has no default",
	"apiVersion: v1\nkind: Pod":                                              "apply it with kubectl",
	"name: x":                                                                "its kind cannot be inferred",
	"name=x":                                                                 `line 1: "name=x" is neither an object nor a list`,
	"# nothing\n":                                                            "it has no objects",
}

func TestAliasesCannotMakeAnObjectHuge(t *testing.T) {
	text := "id: g\nname: &n " + strings.Repeat("x", 1<<20) + "\nrules: [" + strings.Repeat("{direction: *n},", 30) + "]"
	if _, _, err := planned(text); err == nil || !strings.Contains(err.Error(), "the object exceeds the limit") {
		t.Errorf("%.200v", err)
	}
}

func manyNetworks(n int) (text string) {
	for i := range n {
		text += fmt.Sprintf("- {name: n%d, cidr: 10.0.0.0/24}\n", i)
	}
	return text
}

func TestAMistakeIsNamedWithLineFieldAndCause(t *testing.T) {
	for text, want := range mistakes {
		if got, _, err := planned(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.300s\ngives %s%v\nwant  %s", text, got, err, want)
		}
	}
}

func TestWhatIsDroppedOrWidenedGetsAWarning(t *testing.T) {
	for text, want := range map[string]string{
		groupText + "  remoteIpPrefix: 10.1.2.3/0": "rules[0].remoteIpPrefix 10.1.2.3/0 has host bits and is read as 0.0.0.0/0; a single address is 10.1.2.3/32 (line 8 of standard input)",
		groupText + "  remoteIpPrefix: null":       "rules[0].remoteIpPrefix is null, which restricts nothing",
		balancerText + "sourceRanges: []":          "sourceRanges is an empty list",
		changed(networkText, "VXLAN", "FLAT"):      "segmentId 7 is ignored",
		networkText + "dhcp:":                      "dhcp has no value and is ignored",
	} {
		if _, got, err := planned(text); err != nil || !strings.Contains(got, want) {
			t.Errorf("%s\nwarns %s%v\nwant  %s", text, got, err, want)
		}
	}
}

// A new field of a body is covered without a new row.
func TestNoFieldTakesAValueOfAnotherType(t *testing.T) {
	var check func(typ reflect.Type)
	check = func(typ reflect.Type) {
		for _, f := range fields.Of(typ) {
			name := f.Name
			wrong, inner := []string{"[[]]", "{x: 1}"}, typ.Field(f.Index).Type.Elem()
			switch {
			case f.ReadOnly:
				continue
			case inner.Kind() == reflect.Struct:
				check(inner)
			case inner.Kind() == reflect.Int32:
				wrong = append(wrong, "true", "1.5", "0x10", "big")
			case inner.Kind() == reflect.Bool:
				wrong = append(wrong, "2", "maybe")
			}
			for _, value := range wrong {
				documents, err := document.Parse([]byte(name + ": " + value))
				if err != nil {
					t.Fatal(err)
				}
				if err := new(fieldReader).object(documents[0], reflect.New(typ).Elem(), ""); err == nil || !strings.Contains(err.Error(), name) {
					t.Errorf("%s.%s: %s: %v", typ, name, value, err)
				}
			}
		}
	}
	for _, body := range []any{api.Network{}, api.Port{}, api.Router{}, api.FloatingIP{}, api.LoadBalancer{}, api.SecurityGroup{}, api.Node{}} {
		check(reflect.TypeOf(body))
	}
}

func TestADirectoryIsOneManifest(t *testing.T) {
	dir := t.TempDir()
	if _, _, err := planned("", dir); err == nil || !strings.Contains(err.Error(), "has no .yaml") {
		t.Errorf("empty directory: %v", err)
	}
	for name, text := range map[string]string{
		"a.yaml": portText, "b.YML": networkText, "c.json": `{"id":"g","name":"g"}`, "empty.yaml": "# later", "README.md": "no: [", ".#a.yaml": "no: [",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, _, _ := planned(networkText + "---\n{id: g, name: g}\n---\n" + portText)
	if got, _, err := planned("", dir); err != nil || got != want {
		t.Errorf("%s%v\nwant %s", got, err, want)
	}
}

func FuzzManifest(f *testing.F) {
	for _, pair := range ordinaryForms {
		f.Add(pair[1])
	}
	for text := range mistakes {
		f.Add(text[:min(len(text), 500)])
	}
	for short := range shortForms {
		f.Add(short)
	}
	f.Fuzz(func(t *testing.T, text string) {
		objects, _, err := planned(text)
		if err != nil {
			if message := err.Error(); len(message) > 4000 || strings.ContainsAny(message, "\n\x1b") || strings.Contains(message, "unmarshal") && !strings.Contains(text, "unmarshal") {
				t.Fatalf("%q", message)
			}
			return
		}
		if objects == "" || strings.Contains(objects, `"auto"`) || strings.Contains(objects, `""`) || strings.Contains(objects, `" `) {
			return // values that only a server fills in or accepts
		}
		if again, _, err := planned(objects); err != nil || again != objects {
			t.Fatalf("%s reads back as %s, %v", objects, again, err)
		}
	})
}
