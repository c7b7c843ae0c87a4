package server

import (
	"log/slog"
	"net"
	"strings"
	"testing"
)

func TestTheLogNamesSwaggerUIAndTheDefaultAccount(t *testing.T) {
	const account = ` account=onos password="ONOS's default, which kvnet server --help shows"`
	for _, c := range []struct {
		config Config
		listen net.IP
		want   string
	}{
		{Config{}, net.IPv4(127, 0, 0, 1), "http://127.0.0.1:8181/onos/v1/docs/" + account},
		{Config{AllowDefaultAccounts: true}, net.IPv6zero, "http://localhost:8181/onos/v1/docs/" + account},
		{Config{AdminPasswordFile: "file"}, net.IPv6loopback, "http://[::1]:8181/onos/v1/docs/ account=admin password-file=file"},
		{Config{UsersFile: "users"}, net.IPv6loopback, "http://[::1]:8181/onos/v1/docs/"},
		{Config{UsersFile: "users", RESTTLSCert: "rest.pem", Advertise: "n1"}, net.IPv4zero, "https://n1:8181/onos/v1/docs/"},
	} {
		var log strings.Builder
		s := &server{c: &c.config, log: slog.New(slog.NewTextHandler(&log, nil))}
		s.logWelcome(&net.TCPAddr{IP: c.listen, Port: 8181})
		if _, got, _ := strings.Cut(log.String(), " swagger="); got != c.want+"\n" {
			t.Errorf("the log has %q, want %q", got, c.want)
		}
	}
}
