package agent

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"kvnet/cmd/internal/agentapi/kube"
	"kvnet/internal/pki"
	"kvnet/internal/textfile"
)

// tokenSource returns a bearer token, and the CA of the servers to which it may be shown. It
// reads its file at each call, because tokens get replaced.
type tokenSource func(context.Context) (token string, serverCA pki.Pin, err error)

func newTokenSource(c Config) (tokenSource, error) {
	if c.JoinTokenFile != "" {
		return func(context.Context) (string, pki.Pin, error) {
			text, err := readToken("--join-token-file", c.JoinTokenFile)
			if err != nil {
				return "", pki.Pin{}, err
			}
			token, err := pki.ParseJoinToken(text)
			return text, token.CA, err
		}, nil
	}
	api, err := kube.NewClient(c.Kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("--service-account-token-file: %w", err)
	}
	return func(ctx context.Context) (string, pki.Pin, error) {
		ca, err := api.ReadCA(ctx, api.Namespace, c.CAConfigMap)
		if err != nil {
			return "", pki.Pin{}, err
		}
		text, err := readToken("--service-account-token-file", c.ServiceAccountTokenFile)
		return text, pki.PinOf(ca), err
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
