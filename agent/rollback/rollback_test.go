package rollback

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"kvnet/southbound/openflow/ovstest"
)

// fixture is a host with two bridges of ONOS's, and one without a controller.
type fixture struct {
	*ovstest.Switch
	t            *testing.T
	runDir, file string
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddBridge("br-int", 1, "a", "b")
	ovs.AddBridge("br-tun", 2)
	ovs.AddBridge("other", 3)
	ovs.Vsctl("clear", "bridge", "br-int", "protocols", "--", "set-controller", "br-int", "tcp:127.0.0.1:9", "--", "set-controller", "br-tun", "tcp:127.0.0.1:9")
	ovs.Vsctl("set", "controller", "br-int", "max_backoff=2000", "inactivity_probe=0", "connection_mode=out-of-band")
	ovs.Ofctl("add-meter", "br-int", "meter=3,pktps,band=type=drop,rate=10")
	ovs.Ofctl("add-group", "br-int", "group_id=7,type=select,bucket=actions=output:1,bucket=actions=output:2")
	ovs.Ofctl("add-flow", "br-int", "cookie=0xe000000000001,ip,actions=meter:3,group:7")
	ovs.Ofctl("add-flow", "br-tun", "cookie=0xe000000000002,actions=drop")
	ovs.Ofctl("add-flow", "other", "actions=NORMAL")
	return &fixture{ovs, t, filepath.Dir(ovs.Management("br-int")), filepath.Join(t.TempDir(), "saved.json")}
}

func (f *fixture) save() error { return Save(f.t.Context(), f.runDir, f.file, io.Discard) }

func (f *fixture) mustSave() string {
	f.t.Helper()
	if err := f.save(); err != nil {
		f.t.Fatal(err)
	}
	text, err := os.ReadFile(f.file)
	if err != nil {
		f.t.Fatal(err)
	}
	return string(text)
}

func (f *fixture) restore(text string) error {
	if err := os.WriteFile(f.file, []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
	return Restore(f.t.Context(), f.runDir, f.file, io.Discard)
}

func (f *fixture) state() string {
	lines := strings.Split(f.Vsctl("--format=csv", "--columns=name,protocols,fail_mode", "list", "bridge")+
		f.Vsctl("--format=csv", "--columns=target,max_backoff,inactivity_probe,connection_mode", "list", "controller"), "\n")
	for _, b := range []string{"br-int", "br-tun", "other"} {
		lines = slices.Concat(lines, f.Flows(b), f.Groups(b), []string{f.Ofctl("dump-meters", b)})
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// change leaves nothing of what was saved.
func (f *fixture) change() {
	f.Vsctl("set", "bridge", "br-int", "protocols=OpenFlow13", "--", "set-controller", "br-int", "tcp:127.0.0.1:10", "--", "del-controller", "br-tun")
	f.Ofctl("del-meters", "br-int")
	f.Ofctl("del-groups", "br-int")
	f.Ofctl("add-meter", "br-int", "meter=4,pktps,band=type=drop,rate=20")
	f.Ofctl("add-group", "br-int", "group_id=8,type=all")
	f.Ofctl("add-flow", "br-int", "table=9,actions=drop")
}

func (f *fixture) expectError(err error, want string) {
	f.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		f.t.Errorf("error %v, want %q", err, want)
	}
}

func TestRestoreBringsBackWhatWasSaved(t *testing.T) {
	f := newFixture(t)
	want, text := f.state(), f.mustSave()
	var wide []byte
	for _, u := range utf16.Encode([]rune("\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	for _, text := range []string{text, string(wide)} {
		f.change()
		if err := f.restore(text); err != nil || f.state() != want {
			t.Errorf("%v\n%s\nwant\n%s", err, f.state(), want)
		}
	}
}

func TestRestoreChangesNothingIfTheFileDoesNotFit(t *testing.T) {
	f := newFixture(t)
	text := f.mustSave()
	f.change()
	before := f.state()
	replace := func(pattern, by string) string { return regexp.MustCompile(pattern).ReplaceAllString(text, by) }
	for _, c := range [][2]string{
		{"", "not written by kvnet host save"},
		{"ovs-ofctl -O OpenFlow14 add-tlv-map br-int ''", "not written by kvnet host save"},
		{`{"network":[]}`, "not written by kvnet host save"},
		{text[:len(text)/2], "not written by kvnet host save"},
		{text + text, "not written by kvnet host save"},
		{`{"kvnetHostFormat":1}`, "it has no bridges"},
		{replace(`Format": 1`, `Format": 2`), "line 2: kvnetHostFormat is"},
		{replace(`"protocols"`, `"protocol"`), `unknown field "protocol"`},
		{replace(`"a": 1`, `"a": "1"`), "cannot be a JSON string"},
		{replace(`"rules": "BA4`, `"rules": "BA8`), "the saved rules are damaged"},
		{replace(`"rules": ".*"`, `"rules": null`), "rules is missing"},
		{replace(`"name": "br-tun",`, ""), "name is missing"},
		{replace(`"br-tun"`, `"br-int"`), "listed twice"},
		{replace(`"OpenFlow13"`, `"OpenFlow10"`), "lacks OpenFlow13"},
		{replace(`"OpenFlow13"`, `"OpenFlow13", "1.4"`), `"1.4" is listed twice, or is not one of`},
		{replace(`tcp:127`, `127`), "is not a target"},
		{replace(`out-of-band`, `out`), "connectionMode"},
		{replace(`2000`, `2`), "maxBackoff"},
		{replace(`"br-tun"`, `"../br-tun"`), "this host has no such bridge"},
		{replace(`0000000000000002`, `0000000000000009`), "another host's"},
		{replace(`"b": 2`, `"b": 5`), "set interface b ofport_request=5"},
		{replace(`"b": 2`, `"c": 2`), "need port c"},
	} {
		err := f.restore(c[0])
		f.expectError(err, "nothing was changed")
		f.expectError(err, c[1])
	}
	if now := f.state(); now != before {
		t.Errorf("the host has changed:\n%s\nwas\n%s", now, before)
	}
}

func TestRestoreNamesABridgeThatRejectsRulesAndRestoresTheOthers(t *testing.T) {
	f := newFixture(t)
	want, text := f.state(), f.mustSave()
	f.change()
	f.Vsctl("--", "--id=@t", "create", "flow_table", "flow_limit=0", "--", "set", "bridge", "br-int", "flow_tables:0=@t")
	err := f.restore(text)
	f.expectError(err, "only partly restored")
	f.expectError(err, "bridge br-int: restore the rules of the bridge: 1 of 3 failed")
	if len(f.Flows("br-tun")) != 1 {
		t.Errorf("br-tun has %q, want its rule", f.Flows("br-tun"))
	}
	f.Vsctl("clear", "bridge", "br-int", "flow_tables")
	if err := f.restore(text); err != nil || f.state() != want {
		t.Errorf("repeated: %v\n%s\nwant\n%s", err, f.state(), want)
	}
}

func TestSaveWritesOnlyAFileThatLeadsBackToONOS(t *testing.T) {
	f := newFixture(t)
	f.mustSave()
	f.expectError(f.save(), "exists already")
	f.file += ".2"
	f.Ofctl("add-flow", "br-int", "cookie=0x6b00000000000001,table=1,actions=drop")
	f.expectError(f.save(), "bridge br-int: kvnet has controlled it already")
	f.Vsctl("del-fail-mode", "br-tun")
	f.expectError(f.save(), "set-fail-mode br-tun secure")
	f.Vsctl("del-controller", "br-int", "--", "del-controller", "br-tun")
	f.expectError(f.save(), "no bridge has a controller")
	f.StopDatabase()
	f.expectError(f.save(), "--ovs-run-dir")
	if _, err := os.Stat(f.file); err == nil {
		t.Error("a save that failed has left a file")
	}
}

// testdata/format-1.json is from kvnet host save, and must stay readable.
func FuzzParse(f *testing.F) {
	text, err := os.ReadFile("testdata/format-1.json")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	f.Fuzz(func(t *testing.T, input []byte) {
		h, err := parse(input)
		if bytes.Equal(input, text) && (err != nil || h.Bridges[0].Rules.Len() != 3) {
			t.Errorf("%+v, %v", h, err)
		}
		for _, b := range h.Bridges {
			if err == nil && b.validate() != nil {
				t.Errorf("%+v is accepted", b)
			}
		}
	})
}
