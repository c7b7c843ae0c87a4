package feed

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/agentapi/pki"
)

// enrol gets a certificate for a new key: with the present certificate if that renews itself,
// and otherwise with a token.
func (e *Enrolment) enrol(ctx context.Context) (*statedir.Credentials, error) {
	var renewErr error
	if old := e.credentials.Load(); old != nil && pki.IdentityOf(old.Leaf).Created != 0 {
		var creds *statedir.Credentials
		creds, renewErr = e.requestCertificate(ctx, nil)
		if !errors.Is(renewErr, errRefused) {
			return creds, renewErr
		}
	}
	creds, err := e.enrolWithToken(ctx)
	if err != nil && renewErr != nil {
		err = fmt.Errorf("%w; with a token: %w", renewErr, err)
	}
	return creds, err
}

// hasTokenForAnotherNode is true on a copy of a node's disk that is to become a new node.
func (e *Enrolment) hasTokenForAnotherNode() bool {
	creds := e.credentials.Load()
	node := e.c.nodeOfToken()
	return creds != nil && node != "" && node != pki.IdentityOf(creds.Leaf).Node
}

func (e *Enrolment) enrolWithToken(ctx context.Context) (*statedir.Credentials, error) {
	token, err := e.tokens(ctx)
	if err != nil {
		return nil, err
	}
	return e.requestCertificate(ctx, token)
}

// requestCertificate authenticates with the present certificate if token is nil.
func (e *Enrolment) requestCertificate(ctx context.Context, token *bearer) (*statedir.Credentials, error) {
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, err
	}
	r := Request{Method: http.MethodPost, Path: agentapi.CertificatePath, token: token}
	if r.Body, err = json.Marshal(agentapi.CertificateRequest{CSR: csr}); err != nil {
		return nil, err
	}
	resp, err := e.client.Do(ctx, r)
	if err != nil {
		return nil, err
	}
	var issued agentapi.CertificateResponse
	if err := json.Unmarshal(resp.Body, &issued); err != nil {
		return nil, fmt.Errorf("the server's response: %w", err)
	}
	leaf, err := x509.ParseCertificate(issued.Certificate)
	if err != nil {
		return nil, fmt.Errorf("the server's response: %w", err)
	}
	return &statedir.Credentials{Certificate: tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}, ServerCA: resp.serverCA}, nil
}
