package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/netns"
)

// diskSize is enough for a server's log, which is allocated in pieces of 64 MiB.
const diskSize = "512m"

// mountDisk makes a small disk in memory at dir, until the lab is closed.
func (c *Cluster) mountDisk(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("make a folder for a disk: %w", err)
	}
	if err := unix.Mount("none", dir, "tmpfs", 0, "size="+diskSize); err != nil {
		return fmt.Errorf("mount a disk at %s: %w", dir, err)
	}
	c.OnClose(func() error {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			return fmt.Errorf("unmount the disk at %s: %w", dir, err)
		}
		return nil
	})
	return nil
}

// Fill writes a file to the disk that a folder is on until nothing more goes in.
func Fill(dir string) (free func() error, err error) {
	name := filepath.Join(dir, "ballast")
	f, err := os.Create(name)
	if err != nil {
		return nil, fmt.Errorf("fill the disk of %s: %w", dir, err)
	}
	defer func() { _ = f.Close() }()
	block := make([]byte, 1<<20)
	for size := len(block); size > 0; {
		if _, err = f.Write(block[:size]); errors.Is(err, unix.ENOSPC) {
			size /= 2
		} else if err != nil {
			return nil, fmt.Errorf("fill the disk of %s: %w", dir, err)
		}
	}
	return func() error { return os.Remove(name) }, nil
}

// LeaveFree fills the disk that a folder is on but for some bytes. A later call changes the amount.
func LeaveFree(dir string, bytes int64) error {
	f, err := os.OpenFile(filepath.Join(dir, "ballast"), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("fill the disk of %s: %w", dir, err)
	}
	defer f.Close()
	var disk unix.Statfs_t
	var ballast unix.Stat_t
	if err = errors.Join(unix.Statfs(dir, &disk), unix.Fstat(int(f.Fd()), &ballast)); err == nil {
		if size := ballast.Size + int64(disk.Bavail)*disk.Bsize - bytes; size > ballast.Size {
			err = unix.Fallocate(int(f.Fd()), 0, 0, size)
		} else {
			err = f.Truncate(max(size, 0))
		}
	}
	if err != nil {
		return fmt.Errorf("fill the disk of %s: %w", dir, err)
	}
	return nil
}

// SyncFault is what happens to a server that flushes a file, in the syntax of strace's option inject.
type SyncFault string

// The faults of BreakDisk.
const (
	SyncHangs SyncFault = "delay_enter=3600s"
	SyncFails SyncFault = "error=EIO"
)

// BreakDisk injects a fault into the member's fsync and fdatasync calls, until repair is called.
func (m *Member) BreakDisk(ctx context.Context, fault SyncFault) (repair func(), err error) {
	return m.BreakFile(ctx, fault, "")
}

// BreakFile is BreakDisk for the open file whose path has a suffix; empty: for all files.
func (m *Member) BreakFile(ctx context.Context, fault SyncFault, suffix string) (repair func(), err error) {
	pid := strconv.Itoa(m.PID())
	strace := exec.Command("strace", "-f", "-qq", "-o", os.DevNull, "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:"+string(fault), "-p", pid)
	open, _ := filepath.Glob("/proc/" + pid + "/fd/*") // the pattern is valid
	for _, fd := range open {
		if path, _ := os.Readlink(fd); suffix != "" && strings.HasSuffix(path, suffix) {
			strace.Args = append(strace.Args, "-P", path)
		}
	}
	if suffix != "" && !slices.Contains(strace.Args, "-P") {
		return nil, fmt.Errorf("%s has no open file %s", m.Name, suffix)
	}
	if err := netns.Spawn(strace); err != nil {
		return nil, fmt.Errorf("break the disk of %s: %w", m.Name, err)
	}
	repair = func() {
		_ = strace.Process.Kill() // it has ended already if the server has
		_ = strace.Wait()
	}
	err = Await(ctx, time.Minute, "strace to attach to "+m.Name, func() error {
		threads, err := filepath.Glob("/proc/" + pid + "/task/*/status")
		for _, t := range threads {
			if status, _ := os.ReadFile(t); strings.Contains(string(status), "TracerPid:\t0\n") {
				return errors.New("a thread is not traced")
			}
		}
		return err
	})
	if err != nil {
		repair()
		return nil, err
	}
	return repair, nil
}
