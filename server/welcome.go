package server

import (
	"cmp"
	"net"
	"net/url"
)

// logWelcome tells a new user where Swagger UI is, and how to sign in. "make run" waits for this line.
func (s *server) logWelcome(rest net.Addr) {
	attributes := []any{"swagger", swaggerURL(s.c, rest)}
	switch {
	case s.c.UsersFile != "":
	case s.c.AdminPasswordFile != "":
		attributes = append(attributes, "account", "admin", "password-file", s.c.AdminPasswordFile)
	default:
		// Support bundles have the log, and promise to hold no password.
		attributes = append(attributes, "account", "onos", "password", "ONOS's default, which kvnet server --help shows")
	}
	s.log.Info("serving REST", attributes...)
}

func swaggerURL(c *Config, rest net.Addr) string {
	u := url.URL{Scheme: "http", Host: rest.String(), Path: "/onos/v1/docs/"}
	if c.RESTTLSCert != "" {
		u.Scheme = "https"
	}
	if host, port, err := net.SplitHostPort(u.Host); err == nil && net.ParseIP(host).IsUnspecified() {
		u.Host = net.JoinHostPort(cmp.Or(c.Advertise, "localhost"), port)
	}
	return u.String()
}
