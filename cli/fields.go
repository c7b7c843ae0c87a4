package cli

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvnet/internal/document"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
	"kvnet/northbound/api/lint"
)

// field describes a field of a REST body.
type field struct{ fields.Field }

// fieldNamed returns a field of the struct t.
func fieldNamed(t reflect.Type, name string) (field, bool) {
	for _, f := range fields.Of(t) {
		if f.Name == name {
			return field{f}, true
		}
	}
	return field{}, false
}

// maxFileWarnings bounds what a fieldReader says about one object.
const maxFileWarnings = 16

// maxObjectSize bounds the memory for one object, which aliases can make large. No server stores as much.
const maxObjectSize = 8 << 20

// fieldReader fills a REST body from an object of a file. Unlike REST, it refuses unknown fields, and
// values that it would have to guess.
type fieldReader struct {
	warnings []string
	// doubt is about a restricting field that holds "". That is refused, unless the server already has it.
	doubt error
	// size estimates the bytes of the body so far.
	size int
}

func (r *fieldReader) warn(format string, args ...any) {
	if len(r.warnings) < maxFileWarnings {
		r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
	}
}

func (r *fieldReader) object(n *document.Node, v reflect.Value, prefix string) error {
	for _, member := range n.Fields {
		f, known := fieldNamed(v.Type(), member.Name)
		path, value := prefix+model.Shown(member.Name), member.Value
		if f.ReadOnly && f.Restricts {
			return document.Errorf(member.Line, "%s %s", path, fields.OnlyInKubernetes)
		}
		rule, isRule := v.Addr().Interface().(*api.SecurityGroupRule)
		if isRule && f.Restricts {
			f.Restricts = restrictsRule(n, member.Name)
		}
		if f.Restricts && isFirewall(v.Addr().Interface()) {
			if err := checkFirewallField(n, member, path); err != nil {
				return err
			}
			f.Restricts = member.Name == "except" // an empty selection beside another one needs no warning
		}
		if known && f.typed(v.Type()) && value.Kind == document.Scalar && strings.TrimSpace(value.Text) == "" {
			value = &document.Node{Kind: document.Blank, Line: value.Line} // "" is no number or address either
			member.Value = value
		}
		switch {
		case f.ReadOnly && path == "selects" && !isTrue(n.Get("namedByPorts")):
			return document.Errorf(member.Line, "selects is read-only, and restricts nothing: list the ids of networks in networks, or MACs in ports")
		case f.ReadOnly, path == "kind":
		case !known && isRule && (rule.Ignores(member.Name) || value.Kind == document.Null):
		case !known:
			return &document.Error{Line: member.Line, Message: "there is no field " + path, Question: fields.Hint(fields.Of(v.Type()), member.Name)}
		case value.Absent() && path == "segmentId" && n.Get("type").Absent() && !n.Get("physicalNetwork").Absent():
			return document.Errorf(member.Line, "segmentId has no value, which would put the network on the untagged wire: %s", giveVLAN)
		case member.Name == "sessionAffinity" && (isFalse(value) || strings.EqualFold(value.Text, "None")): // as in a Service
		case value.Absent():
			if err := r.absent(member, f, v.Field(f.Index).Kind() == reflect.Slice, path); err != nil {
				return err
			}
		default:
			switch {
			case f.Restricts && value.Kind == document.Scalar && strings.TrimSpace(value.Text) == "" && r.doubt == nil:
				r.doubt = emptyRestriction(member.Line, path)
			case f.Restricts && value.Kind == document.List && len(value.Items) == 0:
				r.warn("%s", lint.Unrestricted(path, "an empty list"))
			}
			if err := r.value(value, v.Field(f.Index), f, path); err != nil {
				return err
			}
		}
	}
	return nil
}

// typed reports whether a field of the struct t holds one value that is not free text.
func (f field) typed(t reflect.Type) bool {
	if field := t.Field(f.Index).Type; field.Kind() == reflect.Pointer {
		kind := field.Elem().Kind()
		return kind == reflect.Int32 || kind == reflect.Bool || slices.Contains([]string{"ip", "cidr", "mac", "number"}, f.Format)
	}
	return false
}

// isTrue accepts nil.
func isTrue(n *document.Node) bool {
	if n == nil {
		return false
	}
	value, _ := document.Bool(n.Text)
	return value
}

func isFalse(n *document.Node) bool {
	value, ok := document.Bool(n.Text)
	return ok && !value
}

// restrictsRule reports whether a rule allows more without one of its restricting fields, given its other fields.
func restrictsRule(rule *document.Node, name string) bool {
	return lint.RestrictsRule(name, func(other string) string {
		if v := rule.Get(other); v != nil && v.Kind == document.Scalar {
			return strings.TrimSpace(v.Text)
		}
		return ""
	})
}

func emptyRestriction(line int, path string) error {
	if path == "ipAddress" {
		return document.Errorf(line, `ipAddress is empty: give it an address or "auto", or remove the field, so that %s`, lint.NoAddress)
	}
	return document.Errorf(line, "%s is empty, which would allow everything: give it a value, or remove the field", path)
}

// absent handles a field that is named and has no value.
func (r *fieldReader) absent(member document.Field, f field, list bool, path string) error {
	blank := member.Value.Kind == document.Blank
	switch {
	case f.Restricts && blank:
		return emptyRestriction(member.Line, path)
	case f.Restricts:
		r.warn("%s", lint.Unrestricted(path, "null"))
	case f.Required(): // an unset variable must not turn into a default
		return document.Errorf(member.Line, "%s has no value", path)
	case blank && !list && member.Name != "description":
		r.warn("%s has no value and is ignored", path)
	}
	return nil
}

func (r *fieldReader) value(n *document.Node, v reflect.Value, f field, path string) error {
	mismatch := func(needed string) error { return document.Errorf(n.Line, "%s needs %s, not %s", path, needed, n) }
	if r.size += len(n.Text) + len(`{},`); r.size > maxObjectSize {
		return document.Errorf(n.Line, "the object exceeds the limit of %d bytes", maxObjectSize)
	}
	rangeExample := ""
	switch v.Type() {
	case reflect.TypeFor[api.RouterExternals]():
		n = externalList(n)
	case reflect.TypeFor[api.IPPool](), reflect.TypeFor[api.FloatingPool]():
		n = rangeObject(n, addressRange)
		rangeExample = "192.0.2.10-192.0.2.20"
	case reflect.TypeFor[api.MACRange]():
		n = rangeObject(n, macRange)
		rangeExample = "02:00:00:00:01:00-02:00:00:00:01:ff"
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return r.value(n, v.Elem(), f, path)
	case reflect.Struct:
		if n.Kind != document.Object && rangeExample != "" {
			return document.Errorf(n.Line, "%s needs one range, not %s: write FIRST-LAST with both in full and the lower first, such as %s", path, n, rangeExample)
		}
		if n.Kind != document.Object {
			return document.Errorf(n.Line, "%s needs an object, not %s: write fields such as %s", path, n, fields.Of(v.Type())[0].Name)
		}
		return r.object(n, v, path+".")
	case reflect.Slice:
		if n.Kind != document.List {
			return mismatch(aList)
		}
		for i, item := range n.Items {
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
			if err := r.value(item, v.Index(i), f, fmt.Sprintf("%s[%d]", path, i)); err != nil {
				return err
			}
		}
	case reflect.Bool:
		b, ok := document.Bool(n.Text)
		if !ok {
			return mismatch("true or false")
		}
		v.SetBool(b)
	case reflect.Int32:
		i, ok := f.number(n.Text)
		if !ok {
			return document.Errorf(n.Line, "%s needs a whole number%s, not %s%s", path, unitHints[f.Unit], n, portRangeHint(f, n.Text))
		} else if i < math.MinInt32 || i > math.MaxInt32 {
			return mismatch("a whole number that fits in 32 bits")
		}
		v.SetInt(i)
	default:
		if why := n.WhyNoScalar(); why != "" {
			return document.Errorf(n.Line, "%s: %s", path, why)
		}
		if n.Kind != document.Scalar {
			return mismatch("a string")
		}
		v.SetString(f.normalize(n.Text))
	}
	return nil
}

var (
	unitHints = map[string]string{"s": " of seconds, or a duration such as 10m", "kbit/s": " of kbit/s, or a rate such as 100Mbit"}
	// bitRate requires a unit of bits: 100k may mean 100 or 100000 kbit/s, and 100MB/s counts bytes.
	bitRate = regexp.MustCompile(`^(\d+(?:\.\d\d?)?) ?([kKmMgGtT])(?:[bB]it(?:/s)?|bps|b/s)$`)
)

// number reads a whole number of the field's unit.
func (f field) number(text string) (int64, bool) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil && f.Unit == "s" {
		return int64(d / time.Second), d%time.Second == 0
	}
	if m := bitRate.FindStringSubmatch(text); m != nil && f.Unit == "kbit/s" {
		text = fmt.Sprintf("%se%d", m[1], 3*strings.Index("kmgt", strings.ToLower(m[2])))
	}
	return document.Int(text)
}

const aList = `a list (each item after "- ", or all in [ ])`

// externalList expands the short forms of a router's external: one object, or the name of a network.
func externalList(n *document.Node) *document.Node {
	switch n.Kind {
	case document.Scalar:
		return externalList(&document.Node{Kind: document.Object, Line: n.Line, Fields: []document.Field{{Name: "network", Line: n.Line, Value: n}}})
	case document.Object:
		return &document.Node{Kind: document.List, Line: n.Line, Items: []*document.Node{n}}
	}
	return n
}

// normalize returns a keyword, a domain or an address as REST spells it. Other text stays as it was typed.
func (f field) normalize(text string) string {
	trimmed := strings.TrimSpace(text)
	keywords := f.Keywords()
	if i := slices.IndexFunc(keywords, func(k string) bool { return strings.EqualFold(k, trimmed) }); i >= 0 {
		return keywords[i]
	}
	if slices.Contains([]string{"dnsDomain", "domainName", "searchDomains"}, f.Name) {
		return cmp.Or(strings.TrimSuffix(trimmed, "."), text)
	}
	switch f.Format {
	case "mac":
		if mac, err := net.ParseMAC(trimmed); err == nil {
			return mac.String()
		}
		fallthrough
	case "ip", "cidr", "number":
		if strings.EqualFold(trimmed, autoAddress) {
			return autoAddress
		}
		if n, ok := document.Int(trimmed); ok && f.Format == "number" && strings.Contains(trimmed, ".") { // 100.0, from a spreadsheet
			return strconv.FormatInt(n, 10)
		}
		if host := fields.HostPrefix(trimmed); host.IsValid() && f.Format == "cidr" && f.Name != "cidr" && f.Name != "cidr6" {
			return host.String()
		}
		return trimmed
	}
	return text
}

const autoAddress = "auto"
