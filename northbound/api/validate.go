package api

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/go-playground/validator/v10"

	"kvnet/model"
)

// The validations of kvnet, by the names that the tags of the types for bodies use.
const (
	tagAddress  = "address"
	tagHost     = "host"
	tagAuto     = "hostorauto"
	tagPrefix   = "prefix"
	tagCIDR     = "network"
	tagCIDRAuto = "networkorauto"
	tagMAC      = "mac48"
	tagMACAuto  = "mac48orauto"
	tagDevice   = "device"
	tagKey      = "key"
)

// MaxKey is how many bytes the key of an object may have. Longer ones could not be
// asked for any more: a request line has its limits.
const MaxKey = 4096

// validate checks the tags of the types for bodies. It is safe for concurrent use.
var validate = newValidator()

func newValidator() *validator.Validate {
	v := validator.New(validator.WithRequiredStructEnabled())
	v.RegisterTagNameFunc(func(f reflect.StructField) string {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		return name
	})
	isHost := func(s string) bool { a, err := parseAddress(s); return err == nil && hostFault(a) == "" }
	each := func(ok func(string) bool) validator.Func {
		return func(fl validator.FieldLevel) bool { return ok(fl.Field().String()) }
	}
	for tag, f := range map[string]validator.Func{
		tagAddress:  each(func(s string) bool { _, err := parseAddress(s); return err == nil }),
		tagPrefix:   each(func(s string) bool { _, err := parsePrefix(s); return err == nil }),
		tagCIDR:     each(func(s string) bool { _, err := parsePrefix(s); return err == nil }),
		tagCIDRAuto: each(func(s string) bool { _, err := parsePrefix(s); return err == nil || s == autoAddress }),
		tagHost:     each(isHost),
		tagAuto:     each(func(s string) bool { return s == autoAddress || isHost(s) }),
		tagMAC:      each(isMAC),
		tagMACAuto:  each(func(s string) bool { return s == autoAddress || isMAC(s) }),
		tagKey:      each(func(s string) bool { return len(s) <= MaxKey }),
		tagDevice:   each(func(s string) bool { return deviceIDFault(s) == "" }),
	} {
		if err := v.RegisterValidation(tag, f); err != nil {
			panic("northbound/api: validation " + tag + ": " + err.Error())
		}
	}
	return v
}

// validateTags adds a sentence for each field of e that its tag refuses.
func validateTags(e Body, f *model.Faults, plain bool) {
	err := validate.Struct(e)
	var list validator.ValidationErrors
	if !errors.As(err, &list) {
		return
	}
	for _, fe := range list {
		_, path, _ := strings.Cut(fe.Namespace(), ".")
		text := sentence(e.Entity(), path, fe)
		if plain {
			text = cmp.Or(plainSentence(path, fe), text)
		}
		f.Add("%s", text)
	}
}

// sentence names the field, its value and what is wrong with it. Where ONOS has
// an own text for the fault, that text is part of the sentence.
func sentence(entity, path string, fe validator.FieldError) string {
	value := refusedText(fe)
	switch fe.Tag() {
	case "required":
		return path + " is required in " + entity
	case "oneof":
		// STT is accepted as in ONOS, but does not work, so it is not offered.
		offered := slices.DeleteFunc(strings.Fields(fe.Param()), func(v string) bool { return v == string(model.NetworkSTT) })
		return path + " " + quoted(value) + " is not one of " + strings.Join(offered, ", ")
	case tagKey:
		return fmt.Sprintf("%s has %d bytes, but the limit is %d", path, valueLen(fe), MaxKey)
	case tagHost, tagAuto:
		if a, err := parseAddress(value); err == nil {
			return path + " " + quoted(value) + " is " + hostFault(a) + ", which no host has"
		}
		return path + " is not an IP address: Invalid IP address string: " + value
	case tagAddress:
		return path + " is not an IP address: Invalid IP address string: " + value
	case tagPrefix:
		return path + ` is not an IP prefix: Malformed IP prefix string: ` + value + `. Address must take form ` +
			`"x.x.x.x/y" or "xxxx:xxxx:xxxx:xxxx:xxxx:xxxx:xxxx:xxxx/y"`
	case tagCIDR:
		return path + " " + quoted(value) + " is not an IP prefix of the form address/length"
	case tagCIDRAuto:
		return path + " " + quoted(value) + " is neither auto nor an IPv6 prefix such as 2001:db8:1::/64"
	case tagMAC, tagMACAuto:
		if m, err := model.ParseMAC(value); err == nil {
			return path + " " + quoted(value) + " is " + macFault(m) + ", which no interface has"
		}
		return path + " " + quoted(value) + " is not a MAC address: Specified MAC Address must contain 12 hex digits" +
			" separated pairwise by :'s."
	case tagDevice:
		return path + " " + quoted(value) + " is not a device id: " + deviceIDFault(value)
	}
	return path + " " + quoted(value) + " breaks the rule " + fe.Tag() + " " + fe.Param()
}

// refusedText is the value of a refused field as a sentence shows it.
func refusedText(fe validator.FieldError) string {
	value, _ := fe.Value().(string)
	if p, ok := fe.Value().(*string); ok && p != nil {
		value = *p
	}
	return model.Shown(value)
}

// macFault says why no interface has the address m; empty: one may.
func macFault(m model.MAC) string {
	switch {
	case m.IsZero():
		return "the zero MAC address"
	case m == model.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}:
		return "the broadcast address"
	}
	return ""
}

// hostFault says why no host has the address a; empty: one may.
func hostFault(a netip.Addr) string {
	switch {
	case a.IsUnspecified():
		return "the unspecified address"
	case a.IsMulticast():
		return "a multicast address"
	case a == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return "the broadcast address"
	}
	return ""
}

// valueLen is the length of a text that was refused.
func valueLen(fe validator.FieldError) int {
	switch v := fe.Value().(type) {
	case *string:
		return len(*v)
	case string:
		return len(v)
	}
	return 0
}

func quoted(s string) string { return `"` + s + `"` }

var (
	errNoAddress = errors.New("no IP address")
	errNoPrefix  = errors.New("no IP prefix")
)

// parseAddress reads an address as ONOS does: no zones, and an IPv4 address in
// the clothes of IPv6 is an IPv4 address.
func parseAddress(s string) (netip.Addr, error) {
	a, err := netip.ParseAddr(s)
	if err != nil || a.Zone() != "" {
		return netip.Addr{}, errNoAddress
	}
	return a.Unmap(), nil
}

// parsePrefix reads a prefix and clears its host bits.
func parsePrefix(s string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(s)
	if err != nil || p.Addr().Is4In6() {
		return netip.Prefix{}, errNoPrefix
	}
	return p.Masked(), nil
}

// deviceIDFault says why s is not a device id: in ONOS a URI reference of at most
// 1024 characters. It is empty if s is one.
func deviceIDFault(s string) string {
	if len([]rune(s)) > 1024 {
		return "it is longer than 1024 characters"
	}
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c == '%':
			if i+2 >= len(s) || !isHex(s[i+1]) || !isHex(s[i+2]) {
				return "a % is not followed by two hexadecimal digits"
			}
		case c <= ' ' || c == 0x7f || strings.IndexByte("\"<>\\^`{|}", c) >= 0:
			return "it has a character that no URI may have"
		}
	}
	return ""
}

func isHex(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F'
}

// address is the model's form of a valid text; the zero address for nil.
func address(s *string) netip.Addr {
	if s == nil {
		return netip.Addr{}
	}
	a, _ := parseAddress(*s)
	return a
}

// prefix is the model's form of a valid text; the zero prefix for nil.
func prefix(s *string) netip.Prefix {
	if s == nil {
		return netip.Prefix{}
	}
	p, _ := parsePrefix(*s)
	return p
}

// mac is the model's form of a valid text; the zero address for nil.
func mac(s *string) model.MAC {
	if s == nil {
		return model.MAC{}
	}
	m, _ := model.ParseMAC(*s)
	return m
}

// text is the value of s, "" for nil.
func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func isMAC(s string) bool {
	m, err := model.ParseMAC(s)
	return err == nil && macFault(m) == ""
}
