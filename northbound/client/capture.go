package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"kvnet/internal/jsonl"
	"kvnet/model"
	"kvnet/northbound/api"
)

// Capture writes the packets of a VM to w as a pcap file, in whole packets. It calls started, which may be nil, once the
// node is capturing. The result is the last known status, also with an error, as when ctx ends.
// A write that blocks for api.CaptureTimeout ends the capture.
func (c Client) Capture(ctx context.Context, q api.CaptureQuery, w io.Writer, started func(api.CaptureStatus)) (api.CaptureStatus, error) {
	path, err := capturePath(q)
	if err != nil {
		return api.CaptureStatus{}, err
	}
	stream := jsonl.Stream{MaxLine: api.MaxCaptureChunk, Timeout: api.CaptureTimeout, Open: func(ctx context.Context) (io.ReadCloser, error) {
		resp, err := c.Open(ctx, http.MethodPost, path, nil)
		if err != nil {
			return nil, err
		}
		return resp.Body, nil
	}}
	var status api.CaptureStatus
	err = jsonl.Follow(ctx, stream, func(chunk api.CaptureChunk) (bool, error) {
		if started != nil {
			started(chunk.CaptureStatus)
			started = nil
		}
		if len(chunk.Pcap) > 0 {
			if _, err := w.Write(chunk.Pcap); err != nil {
				return false, err
			}
		}
		status = chunk.CaptureStatus
		return status.End != "", nil
	})
	if status.End == api.CaptureEndFailure {
		err = errors.New(status.Reason)
	}
	return status, err
}

func capturePath(q api.CaptureQuery) (string, error) {
	query := url.Values{"vm": {q.VM}, "format": {"jsonl"}}
	switch {
	case q.Protocol == model.ProtocolTCP || q.Protocol == model.ProtocolUDP:
		query.Set(strings.ToLower(q.Protocol), strconv.Itoa(int(q.Port)))
	case q.Port != 0:
		return "", errors.New("port: it needs the protocol TCP or UDP")
	case q.Protocol == model.ProtocolICMP:
		query.Set("icmp", "true")
	case q.Protocol != "":
		return "", fmt.Errorf("protocol: %q is not TCP, UDP or ICMP", model.Shown(q.Protocol))
	}
	for name, n := range map[string]uint32{"count": q.Count, "seconds": q.Seconds, "megabytes": q.Megabytes, "snaplen": q.Snaplen} {
		if n != 0 {
			query.Set(name, strconv.FormatUint(uint64(n), 10))
		}
	}
	return ownPath + "/capture?" + query.Encode(), nil
}
