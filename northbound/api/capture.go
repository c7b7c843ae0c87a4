package api

import (
	"cmp"
	"time"
)

// The bounds of a CaptureQuery.
const (
	DefaultCaptureSeconds = 60
	MaxCaptureSeconds     = 600
	MaxCaptureMegabytes   = 100
	MaxCaptureCount       = 10_000_000
	// MinSnaplen is the length of an Ethernet header.
	MinSnaplen = 14
	// MaxSnaplen is that of tcpdump.
	MaxSnaplen = 262144
)

const (
	// CaptureTimeout is how long a reader may keep a chunk waiting, and how long it waits for one.
	CaptureTimeout = 20 * time.Second
	// MaxCaptureChunk bounds the JSON of a CaptureChunk.
	MaxCaptureChunk = 1 << 20
)

// CaptureQuery says which packets of a VM to capture. Zero values mean the defaults.
type CaptureQuery struct {
	// VM is NAME or NAMESPACE/NAME, or the MAC or an address of a port.
	VM string `json:"vm"`
	// Protocol is TCP, UDP or ICMP of package model, in both families. By default all frames are captured.
	Protocol string `json:"protocol,omitempty"`
	// Port is the source or destination port of TCP or UDP.
	Port uint16 `json:"port,omitempty"`
	// Count, Seconds and Megabytes each end the capture. A megabyte is 1,000,000 bytes of pcap.
	Count     uint32 `json:"count,omitempty"`
	Seconds   uint32 `json:"seconds,omitempty"`
	Megabytes uint32 `json:"megabytes,omitempty"`
	// Snaplen is how many bytes of a packet are kept.
	Snaplen uint32 `json:"snaplen,omitempty"`
}

// Duration returns the time limit.
func (q CaptureQuery) Duration() time.Duration {
	return time.Duration(min(cmp.Or(q.Seconds, DefaultCaptureSeconds), MaxCaptureSeconds)) * time.Second
}

// MaxBytes returns the size limit.
func (q CaptureQuery) MaxBytes() int {
	return int(min(cmp.Or(q.Megabytes, MaxCaptureMegabytes), MaxCaptureMegabytes)) * 1_000_000
}

// CaptureEnd says why a capture has ended.
type CaptureEnd string

// The ends of a capture.
const (
	CaptureEndCount     CaptureEnd = "count"
	CaptureEndTime      CaptureEnd = "time"
	CaptureEndSize      CaptureEnd = "size"
	CaptureEndMigration CaptureEnd = "migration"
	// CaptureEndInterface says that the interface is gone, or no longer the VM's.
	CaptureEndInterface CaptureEnd = "interface"
	CaptureEndFailure   CaptureEnd = "failure"
)

// CaptureStatus is the state of a capture.
type CaptureStatus struct {
	// The VM, or the MAC of a port that names none.
	VM   string `json:"vm,omitempty" validate:"required" example:"default/vm1"`
	Node string `json:"node,omitempty" validate:"required" example:"w1"`
	// The VM's interface on that node.
	Interface string `json:"interface,omitempty" validate:"required" example:"kv3f9a1c07d2b4e"`
	// The packets captured so far.
	Packets uint64 `json:"packets" validate:"required"`
	// The packets that are missing so far, because they came faster than they were read. The VM has not lost them.
	Lost uint64 `json:"lost" validate:"required"`
	// Why the capture has ended. Only the last line has it.
	End CaptureEnd `json:"end,omitempty" swaggertype:"string" enums:"count,time,size,migration,interface,failure"`
	// The same for people.
	Reason string `json:"reason,omitempty" example:"the time limit of 1m0s is reached"`
}

// CaptureChunk is a line of a capture in the format jsonl. There is about one a second, or more.
type CaptureChunk struct {
	CaptureStatus
	// The next part of the pcap file: first its header, and then whole packets.
	Pcap []byte `json:"pcap,omitempty" swaggertype:"string" format:"byte"`
} // @name CaptureChunk
