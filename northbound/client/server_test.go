package client_test

import (
	"context"
	"errors"
	"log"
	"os"

	"kvnet/integration/server"
	"kvnet/internal/test/testns"
)

func init() { testns.Enter() }

// startServer starts a real server with an empty store.
func startServer() (url string, stop func()) {
	must := func(err error) {
		if err != nil {
			log.Panic(err)
		}
	}
	binary, err := server.Binary()
	must(err)
	dir, err := os.MkdirTemp("", "kvnet-example-")
	must(err)
	s, err := server.New(server.Config{Binary: binary, Dir: dir, Name: "example"})
	must(err)
	if err := s.Start(context.Background()); err != nil {
		must(errors.Join(err, s.Kill(), os.RemoveAll(dir)))
	}
	return "http://" + s.REST, func() { must(errors.Join(s.Stop(), os.RemoveAll(dir))) }
}
