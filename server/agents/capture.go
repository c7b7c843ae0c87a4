package agents

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"kvnet/agentapi"
	"kvnet/internal/jsonl"
	"kvnet/northbound/api"
)

const (
	// captureDialTimeout bounds the connection to an agent, and again its TLS handshake.
	captureDialTimeout = 4 * time.Second
	maxRefusal         = 1 << 10
)

// CaptureRefusal is an agent's reason not to start a capture.
type CaptureRefusal string

func (r CaptureRefusal) Error() string { return string(r) }

// CaptureStream returns the lines of a capture by a node's agent. It accepts only that node's certificate.
func (s *Service) CaptureStream(node string, agent netip.AddrPort, request agentapi.CaptureRequest) jsonl.Stream {
	config := s.nodeTLS(node)
	config.MinVersion = tls.VersionTLS13
	transport := &http.Transport{
		DialContext: (&net.Dialer{Timeout: captureDialTimeout}).DialContext, TLSHandshakeTimeout: captureDialTimeout,
		TLSClientConfig: config, DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: 16 << 10,
	}
	return jsonl.Stream{MaxLine: api.MaxCaptureChunk, Timeout: api.CaptureTimeout, Open: func(ctx context.Context) (io.ReadCloser, error) {
		body, err := json.Marshal(request)
		if err != nil {
			return nil, err
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+agent.String()+agentapi.CapturePath, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return nil, err
		}
		if resp.StatusCode == http.StatusOK {
			return resp.Body, nil
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(resp.Body, maxRefusal)) // the status says enough
		reason := cmp.Or(strings.TrimSpace(string(text)), resp.Status)
		if resp.StatusCode == http.StatusConflict {
			return nil, CaptureRefusal(reason)
		}
		return nil, errors.New(reason)
	}}
}
