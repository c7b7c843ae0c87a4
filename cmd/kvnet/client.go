package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/spf13/cobra"

	restclient "kvnet/northbound/client"
)

// client calls a server's REST.
type client struct{ url, user string }

func (c *client) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.url, "url", cmp.Or(os.Getenv("KVNET_URL"), "http://127.0.0.1:8181"), "address of a server's REST; KVNET_URL changes the default")
	cmd.Flags().StringVar(&c.user, "user", "onos", "account; its password is taken from KVNET_PASSWORD")
}

// checkURL refuses what is not an address of a server of HTTP.
func checkURL(text string) error {
	if u, err := url.Parse(text); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("%q is not an address of the form http://HOST:PORT or https://HOST:PORT", text)
	}
	return nil
}

// server returns the server that the flags name.
func (c client) server() (restclient.Client, error) {
	if err := checkURL(c.url); err != nil {
		return restclient.Client{}, misused("--url: %w", err)
	}
	return restclient.Client{URL: c.url, User: c.user, Password: os.Getenv("KVNET_PASSWORD"), Timeout: callTimeout}, nil
}

// open sends a request without a body and returns the body of the answer, if it is
// a success.
func (c client) open(ctx context.Context, method, path string) (io.ReadCloser, error) {
	server, err := c.server()
	if err != nil {
		return nil, err
	}
	resp, err := server.Open(ctx, method, path, nil)
	if err != nil {
		return nil, hinted(err)
	}
	return resp.Body, nil
}

// hinted adds to a refusal that a forgotten password explains.
func hinted(err error) error {
	if restclient.Refused(err, http.StatusUnauthorized) && os.Getenv("KVNET_PASSWORD") == "" {
		return fmt.Errorf("%w; KVNET_PASSWORD, which has the password, is empty", err)
	}
	return err
}

// ask sends a request without a body and reads the answer into v, if there is one
// to read.
func (c client) ask(ctx context.Context, timeout time.Duration, method, path string, v any) error {
	server, err := c.server()
	if err != nil {
		return err
	}
	server.Timeout = timeout
	if v == nil {
		_, err := server.Write(ctx, method, path, nil)
		return hinted(err)
	}
	return hinted(server.Ask(ctx, method, path, nil, v))
}
