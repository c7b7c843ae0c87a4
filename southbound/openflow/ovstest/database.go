package ovstest

import (
	"strings"
	"time"
)

// StartDatabase runs the database server, again after StopDatabase. It is set up as
// Debian does it: managers and certificates are settings in the database.
func (s *Switch) StartDatabase() {
	s.t.Helper()
	_, s.stopDatabase = s.daemon("ovsdb-server", 0, "--remote=punix:"+s.path("db.sock"),
		"--remote=db:Open_vSwitch,Open_vSwitch,manager_options",
		"--private-key=db:Open_vSwitch,SSL,private_key", "--certificate=db:Open_vSwitch,SSL,certificate",
		"--ca-cert=db:Open_vSwitch,SSL,ca_cert", s.path("conf.db"))
	s.awaitSocket("db.sock")
}

// StopDatabase ends the database server. What it holds stays in its file.
func (s *Switch) StopDatabase() { s.stopDatabase() }

// Database is where the database server listens: unix:PATH.
func (s *Switch) Database() string { return "unix:" + s.path("db.sock") }

// Manage makes the database server listen at a port of the host's loopback device
// as well, with the method "tcp" or "ssl", and returns where: tcp:127.0.0.1:PORT.
func (s *Switch) Manage(method string) string {
	s.t.Helper()
	s.Vsctl("--no-wait", "set-manager", "p"+method+":0:127.0.0.1")
	deadline := time.Now().Add(20 * time.Second)
	for {
		port := strings.Trim(s.Vsctl("--no-wait", "--if-exists", "get", "manager", ".", "status:bound_port"), "\"\n")
		if port != "" {
			// A server that is started again listens at the same port.
			s.Vsctl("--no-wait", "set", "manager", ".", "target=\"p"+method+":"+port+":127.0.0.1\"")
			// The server replaces its listener before it serves another request, and resets who has connected to the old one.
			s.Vsctl("--no-wait", "get", "manager", ".", "target")
			return method + ":127.0.0.1:" + port
		}
		if time.Now().After(deadline) {
			s.t.Fatal("the database server doesn't say at which port it listens")
		}
		time.Sleep(5 * time.Millisecond)
	}
}
