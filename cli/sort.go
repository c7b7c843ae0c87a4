package cli

import (
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"
)

// sort orders rows by Session.SortBy. Rows without the field come first, and equal ones keep their order.
func (s Session) sort(k *Kind, rows []row) error {
	if s.SortBy == nil || len(rows) == 0 {
		return nil
	}
	found := false
	for i, r := range rows {
		var value strings.Builder
		if err := s.SortBy.Execute(&value, r.value); err != nil {
			return fmt.Errorf("--sort-by: %w", err)
		}
		rows[i].sortKey, found = sortKey(value.String()), found || value.Len() > 0
	}
	if !found {
		s.notef("Warning: --sort-by has no effect: none of the %s has that field; -o yaml shows their fields\n", k.Plural)
	}
	slices.SortStableFunc(rows, func(a, b row) int { return strings.Compare(a.sortKey, b.sortKey) })
	return nil
}

var digits = regexp.MustCompile(`\d+`)

// sortKey returns a text that sorts as people order the value: addresses, times and numbers by
// magnitude, and vm2 before vm10.
func sortKey(value string) string {
	host, length, _ := strings.Cut(value, "/")
	if a, err := netip.ParseAddr(host); err == nil {
		return fmt.Sprintf("%03d %x %03s", a.BitLen(), a.AsSlice(), length)
	}
	if mac, err := net.ParseMAC(value); err == nil && strings.Contains(value, ":") {
		return hex.EncodeToString(mac)
	}
	if t, err := time.Parse(time.RFC3339Nano, value); err == nil {
		return t.UTC().Format("2006-01-02T15:04:05.000000000")
	}
	return digits.ReplaceAllStringFunc(value, func(n string) string { return fmt.Sprintf("%020s", n) })
}
