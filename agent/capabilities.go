package agent

import (
	"fmt"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// dropNetRaw gives up the right to open packet sockets, for good. A systemd unit cannot know whether the settings need it.
func dropNetRaw() error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return fmt.Errorf("capget: %w", err)
	}
	const netRaw = 1 << unix.CAP_NET_RAW
	if sets[0].Permitted&netRaw == 0 {
		return nil
	}
	sets[0].Effective &^= netRaw
	sets[0].Permitted &^= netRaw
	sets[0].Inheritable &^= netRaw
	// Each thread has its own capabilities. A binary with cgo cannot reach all threads, and gets ENOTSUP.
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&sets[0])), 0); errno != 0 {
		return fmt.Errorf("capset: %w", errno)
	}
	return nil
}
