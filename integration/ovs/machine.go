package ovs

import (
	"os"
	"time"

	"kvnet/integration/netns"
	"kvnet/internal/test/testenv"
)

// This file has what tests do differently in the machines that integration/kernel/run starts.

// clockVariable is set in those machines, to virtual, real or emulated.
const clockVariable = "LAB_CLOCK"

// VirtualClock reports whether time passes only while all processes wait. Waits then cost nothing, and deadlines do not
// depend on the host's load. But a loop that never waits stops the clock, and no speed can be measured.
func VirtualClock() bool { return testenv.VirtualClock.Holds() }

// Patience is how long to wait for what takes at most d elsewhere. An emulated machine is slow.
func Patience(d time.Duration) time.Duration {
	if os.Getenv(clockVariable) == "emulated" {
		return 10 * d
	}
	return d
}

// WaitForUpcalls lets ovs-vswitchd handle the packets that the kernel has queued for it. Call it before sending a marker,
// which has a cached flow and would overtake them. By the virtual clock, a pause lasts until the machine is idle.
func WaitForUpcalls() {
	if InKernel() {
		time.Sleep(Patience(20 * time.Millisecond))
	}
}

// SetGuestOffloads gives a guest's interface the offloads that it has with the CNI plugin: all on the kernel datapath,
// and none in userspace.
func SetGuestOffloads(ns *netns.NS, name string) error {
	if InKernel() {
		return nil
	}
	return ns.DisableOffloads(name)
}
