package pki

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"
)

// A join token is tokenPrefix and, in base64url: the expiry in Unix seconds, the pin of the
// server CA, the node's name, and an HMAC of these three.
const (
	tokenPrefix    = "kvnet1."
	expirySize     = 8
	maxTokenLength = 1024
)

// MaxNodeName is the length of the longest node name in a join token.
const MaxNodeName = 512

var errMalformedToken = errors.New("the join token is malformed; `kvnet agent token` prints one")

// JoinToken is the public content of a join token.
type JoinToken struct {
	Node    string
	Expires time.Time
	CA      Pin
}

// NewJoinToken returns a token with which one node can enrol until it expires.
func (a *Authority) NewJoinToken(node string, expires time.Time) string {
	pin := PinOf(a.servers.cert)
	content := binary.BigEndian.AppendUint64(nil, uint64(expires.Unix()))
	content = append(append(content, pin[:]...), node...)
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(content, a.tokenMAC(content)...))
}

func (a *Authority) tokenMAC(content []byte) []byte {
	mac := hmac.New(sha256.New, a.tokenKey)
	mac.Write(content)
	return mac.Sum(nil)
}

// IsJoinToken distinguishes join tokens from other bearer tokens.
func IsJoinToken(text string) bool { return strings.HasPrefix(text, tokenPrefix) }

// ParseJoinToken reads a token without verifying it.
func ParseJoinToken(text string) (JoinToken, error) {
	token, _, _, err := splitToken(text)
	return token, err
}

func splitToken(text string) (token JoinToken, content, mac []byte, err error) {
	if !IsJoinToken(text) || len(text) > maxTokenLength {
		return token, nil, nil, errMalformedToken
	}
	raw, err := base64.RawURLEncoding.DecodeString(text[len(tokenPrefix):])
	if err != nil || len(raw) <= expirySize+len(Pin{})+sha256.Size {
		return token, nil, nil, errMalformedToken
	}
	content, mac = raw[:len(raw)-sha256.Size], raw[len(raw)-sha256.Size:]
	return JoinToken{
		Expires: time.Unix(int64(binary.BigEndian.Uint64(content)), 0).UTC(),
		CA:      Pin(content[expirySize:]),
		Node:    string(content[expirySize+len(Pin{}):]),
	}, content, mac, nil
}

// VerifyJoinToken returns the node of a token that this authority made and that has not expired.
func (a *Authority) VerifyJoinToken(text string, now time.Time) (node string, err error) {
	token, content, mac, err := splitToken(text)
	switch {
	case err != nil:
		return "", err
	case !hmac.Equal(mac, a.tokenMAC(content)):
		return "", errors.New("the join token was not made with this cluster's gossip key")
	case now.After(token.Expires):
		return "", fmt.Errorf("the join token expired at %s", token.Expires.Format(time.RFC3339))
	}
	return token.Node, nil
}
