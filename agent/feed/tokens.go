package feed

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"kvnet/agentapi/kube"
	"kvnet/agentapi/pki"
	"kvnet/internal/textfile"
)

// bearer is a token, and the CA of the servers to which it may be shown.
type bearer struct {
	text     string
	serverCA pki.Pin
}

// tokenSource reads its file at each call, because tokens get replaced.
type tokenSource func(context.Context) (*bearer, error)

func newTokenSource(c Config) (tokenSource, error) {
	if c.JoinTokenFile != "" {
		return func(context.Context) (*bearer, error) {
			text, err := readToken("--join-token-file", c.JoinTokenFile)
			if err != nil {
				return nil, err
			}
			token, err := pki.ParseJoinToken(text)
			return &bearer{text, token.CA}, err
		}, nil
	}
	api, err := kube.NewClient(c.Kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("--service-account-token-file: %w", err)
	}
	return func(ctx context.Context) (*bearer, error) {
		ca, err := api.ReadCA(ctx, api.Namespace, c.CAConfigMap)
		if err != nil {
			return nil, err
		}
		text, err := readToken("--service-account-token-file", c.ServiceAccountTokenFile)
		return &bearer{text, pki.PinOf(ca)}, err
	}, nil
}

// nodeOfToken returns the node that the token names, or "" if it cannot be read or has expired. The servers verify it.
func (c Config) nodeOfToken() string {
	text, err := readToken("", cmp.Or(c.JoinTokenFile, c.ServiceAccountTokenFile))
	if err != nil {
		return ""
	}
	if token, err := pki.ParseJoinToken(text); err == nil && time.Now().Before(token.Expires) {
		return token.Node
	}
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return ""
	}
	var claims struct {
		Kubernetes struct{ Node struct{ Name string } } `json:"kubernetes.io"`
	}
	if payload, err := base64.RawURLEncoding.DecodeString(parts[1]); err != nil || json.Unmarshal(payload, &claims) != nil {
		return ""
	}
	return claims.Kubernetes.Node.Name
}

func readToken(flag, path string) (string, error) {
	content, err := textfile.ReadToken(path)
	if err != nil {
		return "", fmt.Errorf("%s: %w", flag, err)
	}
	words := strings.Fields(content)
	if len(words) != 1 {
		return "", fmt.Errorf("%s: %s must contain one token and nothing else", flag, path)
	}
	return words[0], nil
}
