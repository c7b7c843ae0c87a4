package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"

	"kvnet/cluster/store"
	"kvnet/internal/pemfiles"
	"kvnet/internal/textfile"
)

// externalStore validates the settings for an external etcd and returns them in the store's
// form, with the password read from its file. For the embedded store the result is empty.
func (c *Config) externalStore() (store.Config, error) {
	sc := store.Config{CertFile: c.StoreCert, KeyFile: c.StoreKey, CAFile: c.StoreCA, Username: c.StoreUser}
	for _, e := range c.StoreEndpoints {
		u, err := url.Parse(e)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			if at := strings.LastIndexByte(e, '@'); at >= 0 {
				e = "..." + e[at:]
			}
			return sc, fmt.Errorf("--store-endpoints: %q is not an address of the form http://HOST:PORT or https://HOST:PORT", e)
		}
		u.User = nil // etcd ignores credentials in a URL, and endpoints appear in the log
		sc.Endpoints = append(sc.Endpoints, u.String())
	}
	if err := c.checkCredentialFlags(sc.Endpoints); err != nil {
		return sc, err
	}
	if err := c.checkClientTLS(); err != nil {
		return sc, err
	}
	if c.StorePasswordFile != "" {
		var err error
		if sc.Password, err = textfile.ReadSecret(c.StorePasswordFile); err != nil {
			return sc, fmt.Errorf("--store-password-file: %w", err)
		}
	}
	return sc, nil
}

// MarkStoreRestored is store.MarkRestored for the external etcd of these settings.
func (c *Config) MarkStoreRestored(ctx context.Context, log *slog.Logger) error {
	sc, err := c.externalStore()
	if err != nil {
		return err
	}
	sc.Logger = log
	return store.MarkRestored(ctx, sc)
}

func plaintext(endpoint string) bool { return strings.HasPrefix(endpoint, "http://") }

// checkCredentialFlags refuses credentials that are incomplete or would be ignored.
func (c *Config) checkCredentialFlags(endpoints []string) error {
	for _, f := range []struct {
		name, value string
		needsTLS    bool
	}{
		{"store-cert", c.StoreCert, true}, {"store-key", c.StoreKey, true}, {"store-ca", c.StoreCA, true},
		{"store-user", c.StoreUser, false}, {"store-password-file", c.StorePasswordFile, false},
	} {
		switch {
		case f.value == "":
		case len(endpoints) == 0:
			return fmt.Errorf("--%s needs --store-endpoints: it applies only to an external etcd", f.name)
		case f.needsTLS && slices.ContainsFunc(endpoints, plaintext):
			return fmt.Errorf("--%s needs https:// in every URL of --store-endpoints", f.name)
		}
	}
	switch {
	case (c.StoreCert == "") != (c.StoreKey == ""):
		return errors.New("--store-cert and --store-key must be set together")
	case (c.StoreUser == "") != (c.StorePasswordFile == ""):
		return errors.New("--store-user and --store-password-file must be set together")
	}
	return nil
}

// checkClientTLS refuses unusable PEM files with the name of their flag.
func (c *Config) checkClientTLS() error {
	if c.StoreCert != "" {
		if _, err := pemfiles.KeyPair(c.StoreCert, c.StoreKey); err != nil {
			return fmt.Errorf("--store-cert, --store-key: %w", err)
		}
	}
	if c.StoreCA == "" {
		return nil
	}
	if _, err := pemfiles.CertPool(c.StoreCA); err != nil {
		return fmt.Errorf("--store-ca: %w", err)
	}
	return nil
}
