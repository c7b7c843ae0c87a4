package lint

import (
	"fmt"

	"kvnet/internal/document"
)

// This file has what files and REST share about restricting fields without a value. No stored object shows those.

// NoAddress is the meaning of a port without ipAddress.
const NoAddress = "the VM gets no address from kvnet and may use any free one"

// Unrestricted is the warning for a restricting field that is blank in some form, such as "null".
func Unrestricted(path, form string) string {
	if path == "ipAddress" {
		return fmt.Sprintf("%s is %s, so %s", path, form, NoAddress)
	}
	return fmt.Sprintf("%s is %s, which restricts nothing", path, form)
}

// RestrictsRule reports whether a security rule allows more without one of its restricting fields. value returns the text
// of another field, or "".
func RestrictsRule(name string, value func(field string) string) bool {
	// A port range with one end is that port alone. The type and the code of ICMP each restrict by themselves.
	needed := func(other string) bool {
		port, _ := document.Int(value(other))
		use := PortUseOf(value("protocol"))
		return use == TypeAndCode || use == Ports && port == 0
	}
	switch name {
	case "remoteGroupId":
		return value("remoteIpPrefix") == ""
	case "remoteIpPrefix":
		return value("remoteGroupId") == ""
	case "portRangeMin":
		return needed("portRangeMax")
	case "portRangeMax":
		return needed("portRangeMin")
	}
	return true
}
