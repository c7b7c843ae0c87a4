// Package rollback saves the bridges that ONOS controls on a host, and restores them after kvnet has taken them
// over. It uses the local sockets of Open vSwitch, and needs no server.
package rollback

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"kvnet/internal/document"
	"kvnet/internal/quote"
	"kvnet/internal/textfile"
	"kvnet/southbound/openflow/flowsave"
)

// format is the version of the file. Later releases must go on reading it.
const format = 1

// savedHost is the content of the file.
type savedHost struct {
	Format  int           `json:"kvnetHostFormat"`
	Bridges []savedBridge `json:"bridges"`
}

type savedBridge struct {
	Name       string `json:"name"`
	DatapathID string `json:"datapathId"`
	// Protocols are the OpenFlow versions. None means all.
	Protocols   []string          `json:"protocols"`
	Controllers []savedController `json:"controllers"`
	// Ports are the numbers of the patch and tunnel ports, which the rules refer to. The ports of VMs come and go.
	Ports map[string]int64 `json:"ports"`
	Rules *flowsave.Rules  `json:"rules"`
}

// savedController has the columns of a Controller row that kvnet changes.
type savedController struct {
	Target          string `json:"target"`
	ConnectionMode  string `json:"connectionMode,omitempty"`
	MaxBackoff      *int64 `json:"maxBackoff,omitempty"`
	InactivityProbe *int64 `json:"inactivityProbe,omitempty"`
}

func (b savedBridge) targets() []string {
	out := make([]string, len(b.Controllers))
	for i, c := range b.Controllers {
		out[i] = c.Target
	}
	return out
}

// String is a line of the commands' output.
func (b savedBridge) String() string {
	return quote.Sprintf("%s: %d rules and groups, controller %s", b.Name, b.Rules.Len(), strings.Join(b.targets(), " "))
}

// write creates the file. It never replaces one, which may be the only way back.
func (h savedHost) write(name string) error {
	text, err := json.MarshalIndent(h, "", "  ")
	if err != nil {
		return err
	}
	if len(text) >= textfile.MaxSize {
		return fmt.Errorf("the rules take %d bytes, and no more than %d can be restored", len(text), textfile.MaxSize)
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists already: remove it, or choose another name", name)
	} else if err != nil {
		return err
	}
	_, err = f.Write(append(text, '\n'))
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return nil
}

func readFile(name string) (savedHost, error) {
	text, err := textfile.Read(name)
	if err != nil {
		return savedHost{}, err
	}
	h, err := parse(text)
	if err != nil {
		return savedHost{}, fmt.Errorf("%s: %w", name, err)
	}
	return h, nil
}

func parse(text []byte) (h savedHost, err error) {
	const foreign = "it was not written by kvnet host save"
	documents, err := document.ParseJSON(text)
	if err != nil {
		return h, fmt.Errorf("%s: %w", foreign, err)
	}
	if len(documents) != 1 || documents[0].Get("kvnetHostFormat").Absent() {
		return h, errors.New(foreign)
	}
	if n := documents[0].Get("kvnetHostFormat"); n.Text != fmt.Sprint(format) {
		return h, document.Errorf(n.Line, "kvnetHostFormat is %s, and this kvnet reads %d: use the release that saved it", n, format)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&h); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			return h, document.Errorf(1+bytes.Count(text[:min(int(wrong.Offset), len(text))], []byte("\n")), "%s cannot be a JSON %s", wrong.Field, wrong.Value)
		}
		return h, errors.New(strings.TrimPrefix(err.Error(), "json: "))
	}
	if len(h.Bridges) == 0 {
		return h, errors.New("it has no bridges")
	}
	seen := map[string]bool{}
	for i, b := range h.Bridges {
		err := b.validate()
		if seen[b.Name] {
			err = errors.New("it is listed twice")
		}
		if err != nil {
			return h, document.Errorf(documents[0].LineOf(fmt.Sprintf("bridges[%d]", i)), "bridge %q: %v", quote.Short(b.Name), err)
		}
		seen[b.Name] = true
	}
	return h, nil
}

var versions = []string{"OpenFlow10", "OpenFlow11", "OpenFlow12", "OpenFlow13", "OpenFlow14", "OpenFlow15"}

// validate finds what Open vSwitch would reject halfway through a restore, or accept and not understand.
func (b savedBridge) validate() error {
	switch {
	case b.Name == "":
		return errors.New("name is missing")
	case b.Rules == nil:
		return errors.New("rules is missing")
	case b.Ports == nil:
		return errors.New("ports is missing")
	case len(b.Controllers) == 0:
		return errors.New("controllers is missing")
	case len(b.Protocols) > 0 && !slices.Contains(b.Protocols, "OpenFlow13"):
		return errors.New("protocols lacks OpenFlow13, in which the rules are saved")
	}
	for i, p := range b.Protocols {
		if !slices.Contains(versions, p) || slices.Index(b.Protocols, p) != i {
			return fmt.Errorf("protocols: %q is listed twice, or is not one of %s", quote.Short(p), strings.Join(versions, ", "))
		}
	}
	for _, c := range b.Controllers {
		switch {
		case !validTarget(c.Target):
			return fmt.Errorf("controllers: %q is not a target such as tcp:192.0.2.1:6653", quote.Short(c.Target))
		case !slices.Contains([]string{"", "in-band", "out-of-band"}, c.ConnectionMode):
			return fmt.Errorf("controllers: connectionMode %q is neither in-band nor out-of-band", quote.Short(c.ConnectionMode))
		case c.MaxBackoff != nil && *c.MaxBackoff < 1000:
			return fmt.Errorf("controllers: maxBackoff %d is less than 1000", *c.MaxBackoff)
		}
	}
	return nil
}

// validTarget checks the form of a controller's target. Open vSwitch also takes host names, and a default port.
func validTarget(target string) bool {
	method, address, _ := strings.Cut(target, ":")
	switch method {
	case "tcp", "ssl":
		return address != "" && !strings.ContainsAny(address, " /,")
	case "unix", "punix":
		return address != ""
	}
	return method == "ptcp" || method == "pssl"
}
