package gate

import (
	"cmp"
	"net/http"
	"strings"
)

var crossOrigin = http.NewCrossOriginProtection()

// CheckOrigin returns an error if a browser sent r for a page of another origin. It checks every
// method, because some of ONOS's routes change state by GET. Clients other than browsers pass.
func CheckOrigin(r *http.Request) error {
	write := r.Clone(r.Context())
	write.Method = http.MethodPost
	// Over plain HTTP, a browser's GET has neither Sec-Fetch-Site nor Origin.
	write.Header.Set("Origin", cmp.Or(r.Header.Get("Origin"), r.Referer()))
	err := crossOrigin.Check(write)
	// A proxy may have replaced Host. Another origin cannot set this header: its preflight would fail.
	if host, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ","); err != nil && host != "" {
		write.Host = strings.TrimSpace(host)
		return crossOrigin.Check(write)
	}
	return err
}
