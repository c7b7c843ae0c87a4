package main

import (
	"fmt"
	"strconv"
	"strings"

	"kvnet/internal/document"
)

// canBeDisabled reports whether the flag for a listen address takes "-".
func canBeDisabled(flag string) bool { return flag == "metrics-listen" || flag == "openflow-listen" }

// listenHint says what to write instead of a text that is not a listen address.
func listenHint(flag, text string) string {
	if on, isBool := document.Bool(text); canBeDisabled(flag) && (isBool && !on || text == "" || text == "none") {
		return `write "-" to disable it`
	}
	if port, err := strconv.ParseUint(text, 10, 16); err == nil {
		return fmt.Sprintf("write 127.0.0.1:%d for this machine only, or 0.0.0.0:%[1]d for all of its addresses", port)
	}
	if _, address, isURL := strings.Cut(text, "://"); isURL {
		return "write " + strings.TrimSuffix(address, "/") + " without the scheme"
	}
	return "write a host and a port, and an IPv6 address in brackets"
}
