package diagnosis

import (
	"strings"

	"kvnet/handlers"
	"kvnet/model"
)

// Fits reports whether the VM of an unbound port may be behind an unbound interface of its bridge. One with
// attached-mac is another VM's, and a patch port leads to another bridge.
func Fits(a handlers.Attachment, i model.UnboundInterface) bool {
	switch {
	case i.HasMAC || strings.HasPrefix(i.Name, model.PatchPortPrefix):
		return false
	case a.Tenant != 0:
		return true
	}
	return i.Tag == a.Segment.Tag() && (i.Anonymous() || !a.Segment.IsTunnel())
}
