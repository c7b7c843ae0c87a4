package events

import (
	"cmp"
	"time"
)

// Limits bounds the streams of events. Zero values mean the defaults.
type Limits struct {
	// Streams is how many there may be at a time. Default 64.
	Streams int
	// Keep is how many bytes of past events are held, for clients that connect
	// again. Default 16 MiB.
	Keep int
	// Write is the time in which a client must have taken what is sent. Default
	// 10 s.
	Write time.Duration
	// KeepAlive is the time between two signs of life. Default 15 s.
	KeepAlive time.Duration
	// Life is how long a stream lasts: then the client connects again, and signs
	// in again. Default 1 h.
	Life time.Duration
}

// WithDefaults replaces zero values.
func (l Limits) WithDefaults() Limits {
	return Limits{
		Streams: cmp.Or(l.Streams, 64), Keep: cmp.Or(l.Keep, 16<<20), Write: cmp.Or(l.Write, 10*time.Second),
		KeepAlive: cmp.Or(l.KeepAlive, 15*time.Second), Life: cmp.Or(l.Life, time.Hour),
	}
}
