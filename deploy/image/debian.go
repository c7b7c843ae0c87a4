package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v7"
)

const (
	maxPackageSize = 256 << 20
	// Debian's archive of former versions throttles its clients, so the pauses between attempts add up to about a minute.
	maxAttempts     = 6
	firstPause      = 2 * time.Second
	downloadTimeout = 3 * time.Minute
)

// debianPackage is a line of the lock file.
type debianPackage struct {
	sha256, path string
	// mirrors are tried in order. Debian's drop a version when the next one appears, and its archive keeps all.
	mirrors []string
}

// readLock returns the packages of an architecture.
func readLock(o options, arch string) (packages []debianPackage, err error) {
	text, err := os.ReadFile(o.lock)
	if err != nil {
		return nil, err
	}
	var snapshot string
	for line := range strings.Lines(string(text)) {
		switch f := strings.Fields(line); {
		case len(f) == 2 && f[0] == "snapshot":
			snapshot = f[1]
		case len(f) == 3 && f[0] == arch:
			packages = append(packages, debianPackage{f[1], f[2], mirrorsOf(f[2], o.mirror, snapshot)})
		}
	}
	if len(packages) == 0 {
		return nil, fmt.Errorf("%s has no packages for %s", o.lock, arch)
	}
	return packages, nil
}

// mirrorsOf returns the archives that may have a file. Security updates are in their own, beside the main one.
func mirrorsOf(file, mirror, snapshot string) []string {
	var suffix string
	if strings.HasPrefix(file, "pool/updates/") {
		suffix = "-security"
	}
	mirrors := []string{strings.TrimSuffix(mirror, "/") + suffix}
	if snapshot != "" {
		mirrors = append(mirrors, "https://snapshot.debian.org/archive/debian"+suffix+"/"+snapshot)
	}
	return mirrors
}

func (p debianPackage) matches(content []byte) bool {
	return fmt.Sprintf("%x", sha256.Sum256(content)) == p.sha256
}

// fetch returns the package from a cache directory, or downloads it there.
func (p debianPackage) fetch(ctx context.Context, o options) ([]byte, error) {
	cache := filepath.Join(filepath.Dir(o.out), "debian")
	file := filepath.Join(cache, path.Base(p.path))
	if content, err := os.ReadFile(file); err == nil && p.matches(content) {
		return content, nil
	}
	var failures error
	for _, mirror := range p.mirrors {
		content, err := downloadWithRetries(ctx, mirror+"/"+p.path, o.retryPause)
		if err == nil && p.matches(content) {
			return content, errors.Join(os.MkdirAll(cache, 0o755), os.WriteFile(file, content, 0o644))
		}
		if err == nil {
			err = errors.New("its SHA-256 differs from the lock file")
		}
		failures = errors.Join(failures, fmt.Errorf("%s/%s: %w", mirror, p.path, err))
	}
	return nil, fmt.Errorf("%w\nTry again later, or with MIRROR=URL. If Debian has replaced the package, renew the lock file:\n"+
		"  deploy/image/lock > new.lock && mv new.lock %s", failures, o.lock)
}

// downloadWithRetries doubles the pause after each failure that may be temporary.
func downloadWithRetries(ctx context.Context, url string, pause time.Duration) ([]byte, error) {
	data, err := backoff.Retry(ctx, func() ([]byte, error) { return download(ctx, url) },
		backoff.WithBackOff(&backoff.ExponentialBackOff{InitialInterval: pause, Multiplier: 2, MaxInterval: time.Minute}),
		backoff.WithMaxTries(maxAttempts),
		backoff.WithNotify(func(err error, next time.Duration) {
			fmt.Fprintf(os.Stderr, "image: %s: %v; retrying in %s\n", url, err, next)
		}))
	return data, backoff.LastError(err)
}

func download(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, backoff.Permanent(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	switch code := response.StatusCode; {
	case code == http.StatusOK:
		return io.ReadAll(io.LimitReader(response.Body, maxPackageSize))
	case code == http.StatusTooManyRequests, code == http.StatusRequestTimeout, code >= http.StatusInternalServerError:
		return nil, errors.New(response.Status)
	}
	return nil, backoff.Permanent(errors.New(response.Status))
}
