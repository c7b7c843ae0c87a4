package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

func push(ctx context.Context, tag name.Tag, manifest remote.Taggable, immutable bool) error {
	access := []remote.Option{remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)}
	if immutable {
		if err := checkUnchanged(tag, manifest, access); err != nil {
			return err
		}
	}
	return remote.Push(tag, manifest, access...)
}

// absent are the responses for a new tag. Some registries refuse access to a repository that does not exist yet, and
// with bad credentials the push fails too.
var absent = []int{http.StatusNotFound, http.StatusUnauthorized, http.StatusForbidden}

// checkUnchanged fails unless a tag is new, or has this manifest already.
func checkUnchanged(tag name.Tag, manifest remote.Taggable, access []remote.Option) error {
	published, err := remote.Get(tag, access...)
	if response, ok := errors.AsType[*transport.Error](err); ok && slices.Contains(absent, response.StatusCode) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look for a published image: %w", err)
	}
	digest, err := partial.Digest(manifest)
	if err == nil && digest != published.Digest {
		return fmt.Errorf("the registry has another image with this tag, %s: choose another version", published.Digest)
	}
	return err
}
