package flow

import "fmt"

// Helper is a conntrack helper (ALG). It reads a control connection, and makes the data
// connections that are announced there related to it.
type Helper string

// The helpers, by their names in ovs-ofctl.
const (
	HelperFTP  Helper = "ftp"
	HelperTFTP Helper = "tftp"
)

// helpers has the port that identifies each helper on the wire, and its prerequisite.
var helpers = map[Helper]struct {
	port  uint16
	needs property
}{HelperFTP: {21, isTCP}, HelperTFTP: {69, isUDP}}

// helperByPort returns the helper with that port, or none.
func helperByPort(port uint16) Helper {
	for name, h := range helpers {
		if h.port == port {
			return name
		}
	}
	return ""
}

func parseHelper(name string) (Helper, error) {
	if _, ok := helpers[Helper(name)]; !ok {
		return "", fmt.Errorf("helper %q is unknown", name)
	}
	return Helper(name), nil
}

func (c actionCheck) helper(a CT) error {
	h, known := helpers[a.Helper]
	switch {
	case a.Helper == "":
		return nil
	case !known:
		return fmt.Errorf("helper %q is unknown", a.Helper)
	case !a.Commit || c.lacks(h.needs):
		return fmt.Errorf("helper %s needs commit and %s", a.Helper, propertyNames[h.needs])
	}
	return nil
}
