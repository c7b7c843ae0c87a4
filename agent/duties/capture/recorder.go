package capture

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/gopacket/gopacket/layers"
	"github.com/gopacket/gopacket/pcapgo"

	"kvnet/agentapi"
	"kvnet/northbound/api"
	"kvnet/southbound/ovsdb"
)

const (
	// A chunk is complete chunkDelay after its first packet, or at chunkSize. With one more packet, its JSON still fits api.MaxCaptureChunk.
	chunkDelay = 50 * time.Millisecond
	chunkSize  = 256 << 10
	// keepalive is how long a chunk waits for its first packet.
	keepalive = time.Second
	// recordHeader is what pcap adds to each packet.
	recordHeader = 16
)

// recorder turns the packets of a VM into chunks.
type recorder struct {
	query      api.CaptureQuery
	attachment *attachment
	socket     *packetSocket
	// deadline is the time limit. After it, stopped is set and the socket's queue is emptied.
	deadline time.Time
	stopped  bool

	pcap   *pcapgo.Writer
	buffer bytes.Buffer // of pcap
	status api.CaptureStatus
	sent   int // bytes
}

func newRecorder(ctx context.Context, database ovsdb.Remote, request agentapi.CaptureRequest) (*recorder, error) {
	q := request.Query
	snaplen := min(cmp.Or(q.Snaplen, api.MaxSnaplen), api.MaxSnaplen)
	filter, err := newFilter(q.Protocol, q.Port, snaplen)
	if err != nil {
		return nil, err
	}
	r := &recorder{query: q}
	r.pcap = pcapgo.NewWriter(&r.buffer)
	if err := r.pcap.WriteFileHeader(snaplen, layers.LinkTypeEthernet); err != nil {
		return nil, err
	}
	if r.attachment, err = findAttachment(ctx, database, request); err != nil {
		return nil, err
	}
	if r.socket, err = openSocket(r.attachment.index, filter, snaplen); err != nil {
		r.attachment.close()
		return nil, err
	}
	r.deadline = time.Now().Add(q.Duration())
	return r, nil
}

func (r *recorder) close() {
	r.socket.close()
	r.attachment.close()
}

// next returns the next chunk, which is valid until the next call. The first has the file header, and the last an End.
func (r *recorder) next(ctx context.Context) api.CaptureChunk {
	if r.sent > 0 {
		r.buffer.Reset()
		if err := r.record(ctx); err != nil {
			r.end(api.CaptureEndFailure, "the agent cannot %v", err)
		}
	}
	r.sent += r.buffer.Len()
	return api.CaptureChunk{CaptureStatus: r.status, Pcap: r.buffer.Bytes()}
}

func (r *recorder) end(end api.CaptureEnd, format string, args ...any) {
	r.status.End = end
	r.status.Reason = fmt.Sprintf(format, args...)
}

// record fills the buffer with packets that are known to be the VM's.
func (r *recorder) record(ctx context.Context) error {
	before := r.status.Packets
	readErr := r.read()
	ours, err := r.attachment.verify(ctx)
	if !ours {
		r.buffer.Reset()
		r.status.Packets = before
	}
	if err != nil {
		return fmt.Errorf("check whose the interface is: %w", err)
	}
	bound, boundErr := r.socket.isBound()
	r.status.Lost, err = r.socket.countLost()
	if err := cmp.Or(readErr, boundErr, err); err != nil {
		return fmt.Errorf("read the interface: %w", err)
	}
	if !ours || !bound && r.status.End == "" {
		r.end(api.CaptureEndInterface, "the VM's interface is gone")
	}
	return nil
}

// read reads the packets of one chunk, and applies the limits.
func (r *recorder) read() error {
	wait := min(keepalive, max(time.Until(r.deadline), chunkDelay))
	if !r.stopped && time.Now().After(r.deadline) {
		r.stopped = true
		if err := r.socket.stop(); err != nil {
			return err
		}
	}
	for until := time.Now().Add(wait); r.buffer.Len() < chunkSize; {
		frame, info, err := r.socket.read(until)
		if err != nil {
			return err
		}
		if frame == nil {
			break
		}
		if r.sent+r.buffer.Len()+recordHeader+len(frame) > r.query.MaxBytes() {
			r.end(api.CaptureEndSize, "the size limit of %d MB is reached", r.query.MaxBytes()/1_000_000)
			return nil
		}
		if r.buffer.Len() == 0 {
			until = time.Now().Add(chunkDelay)
		}
		if err := r.pcap.WritePacket(info, frame); err != nil {
			return err
		}
		r.status.Packets++
		if r.status.Packets == uint64(r.query.Count) {
			r.end(api.CaptureEndCount, "the count of %d is reached", r.query.Count)
			return nil
		}
	}
	if r.stopped && r.buffer.Len() == 0 {
		r.end(api.CaptureEndTime, "the time limit of %s is reached", r.query.Duration())
	}
	return nil
}
