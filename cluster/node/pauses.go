package node

import "time"

// Paused returns the total time for which this server was paused or suspended.
func (n *Node) Paused() time.Duration { return n.load.Paused() }

// RunningFor returns the time since this server was started, or since its last pause.
func (n *Node) RunningFor() time.Duration { return n.load.RunningFor() }
