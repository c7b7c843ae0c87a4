package contexts

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvnet/cmd/internal/usage"
	"kvnet/northbound/client"
)

const (
	defaultURL  = "http://127.0.0.1:8181"
	defaultUser = "onos"
)

// Target chooses the server and account of a client command: from its flags, else the environment, else a
// context, else the defaults.
type Target struct {
	flags              *pflag.FlagSet
	url, user, context string
	// passwordNote says where the password came from, or why there is none.
	passwordNote string
}

// NewTarget adds --url, --user and --context to a command.
func NewTarget(cmd *cobra.Command) *Target {
	t := &Target{flags: cmd.Flags()}
	t.flags.StringVar(&t.url, "url", cmp.Or(os.Getenv("KVNET_URL"), defaultURL), "server URL, or several separated by commas for failover; overrides KVNET_URL and the context")
	t.flags.StringVar(&t.user, "user", cmp.Or(os.Getenv("KVNET_USER"), defaultUser), "account name; overrides KVNET_USER and the context. The password comes from KVNET_PASSWORD or the context")
	t.flags.StringVar(&t.context, "context", os.Getenv("KVNET_CONTEXT"), "context to use (see kvnet config); overrides KVNET_CONTEXT and the current context")
	_ = cmd.RegisterFlagCompletionFunc("context", completeNames) // fails only for an unknown flag
	return t
}

func (t *Target) given(flag, variable string) bool {
	return t.flags.Changed(flag) || os.Getenv(variable) != ""
}

// Client returns a client for the target.
func (t *Target) Client(warnings io.Writer) (client.Client, error) {
	c := client.Client{Password: os.Getenv("KVNET_PASSWORD")}
	if c.Password == "" {
		t.passwordNote = "KVNET_PASSWORD is not set"
	}
	if !t.given("url", "KVNET_URL") || !t.given("user", "KVNET_USER") || c.Password == "" || t.context != "" {
		if err := t.applyContext(&c, warnings); err != nil {
			return c, err
		}
	}
	urls := splitURLs(t.url)
	for _, u := range urls {
		if err := usage.CheckURL(u); err != nil {
			return c, usage.Errorf("--url: %w", err)
		}
	}
	c.User = t.user
	return c.WithServers(urls...), nil
}

// applyContext fills in what flags and environment leave open. A context's account is used only with its
// own URLs, and its password only with its own account.
func (t *Target) applyContext(c *client.Client, warnings io.Writer) error {
	f, err := load()
	if err != nil {
		return err
	}
	name := cmp.Or(t.context, f.Current)
	if name == "" {
		return nil
	}
	e, err := f.find(name)
	if err != nil {
		return err
	}
	if !t.given("url", "KVNET_URL") {
		t.url = e.URL
	} else if !e.has(t.url) {
		if t.context != "" {
			fmt.Fprintf(warnings, "Warning: context %q is not used, because --url or KVNET_URL names another server\n", name)
		}
		return nil
	}
	if !t.given("user", "KVNET_USER") {
		t.user = e.user()
	}
	switch stored := e.Password != "" && t.user == e.user(); {
	case c.Password == "" && stored:
		c.Password, c.SameOriginAuth = e.Password, true
		t.passwordNote = fmt.Sprintf("the password is from context %q", name)
		if f.exposed {
			fmt.Fprintf(warnings, "Warning: other accounts have access to the passwords in %s; run chmod 600 on it\n", f.path)
		}
	case c.Password == "":
		t.passwordNote += fmt.Sprintf(", and context %q has no password for that user", name)
	case stored:
		t.passwordNote = fmt.Sprintf("KVNET_PASSWORD overrides the password of context %q", name)
	}
	return nil
}

// Explain adds to an error which credentials the server has refused.
func (t *Target) Explain(err error) error {
	switch {
	case !client.Refused(err, http.StatusUnauthorized):
		return err
	case t.passwordNote == "":
		return fmt.Errorf("%w; the user is %q (--user or KVNET_USER)", err, t.user)
	}
	return fmt.Errorf("%w; the user is %q, and %s", err, t.user, t.passwordNote)
}
