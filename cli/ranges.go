package cli

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"

	"go4.org/netipx"

	"kvnet/internal/document"
)

// This file reads the ranges that people write as one text.

// rangeObject expands a text that parse understands to {start, end}. It returns any other node as it is.
func rangeObject(n *document.Node, parse func(string) (start, end string, ok bool)) *document.Node {
	if n.Kind != document.Scalar {
		return n
	}
	start, end, ok := parse(strings.ReplaceAll(n.Text, " ", ""))
	if !ok {
		return n
	}
	member := func(name, text string) document.Field {
		return document.Field{Name: name, Line: n.Line, Value: &document.Node{Kind: document.Scalar, Line: n.Line, Text: text}}
	}
	return &document.Node{Kind: document.Object, Line: n.Line, Fields: []document.Field{member("start", start), member("end", end)}}
}

// addressRange reads FIRST-LAST or a prefix, as MetalLB does. A prefix with host bits may mean either.
func addressRange(text string) (start, end string, ok bool) {
	r, _ := netipx.ParseIPRange(text) // it is invalid after an error
	if p, err := netip.ParsePrefix(text); err == nil && p == p.Masked() {
		r = netipx.RangeOfPrefix(p)
	}
	return r.From().String(), r.To().String(), r.IsValid()
}

// macRange reads one MAC, or FIRST-LAST.
func macRange(text string) (start, end string, ok bool) {
	if isMAC(text) {
		return text, text, true
	}
	start, end, _ = strings.Cut(text, "-")
	return start, end, isMAC(start) && isMAC(end)
}

func isMAC(text string) bool {
	_, err := net.ParseMAC(text)
	return err == nil
}

var portRange = regexp.MustCompile(`^(\d+) ?(?:-|:|\.\.) ?(\d+)$`)

// portRangeHint ends the refusal of a range in a field for one of its ends. It is empty for other values.
func portRangeHint(f field, text string) string {
	ends := portRange.FindStringSubmatch(text)
	if ends == nil || !strings.HasPrefix(f.Name, "portRange") {
		return ""
	}
	return fmt.Sprintf(": write portRangeMin: %s and portRangeMax: %s", ends[1], ends[2])
}
