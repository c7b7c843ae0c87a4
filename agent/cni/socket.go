package cni

import (
	"bufio"
	"fmt"
	"os"
	"path"
	"runtime"
	"strings"

	"github.com/containernetworking/cni/pkg/types"

	"kvnet/model"
)

const (
	socketName    = "db.sock"
	defaultSocket = "/run/openvswitch/" + socketName
)

// socketPath returns the path in the configuration's key ovsdb.
func socketPath(remote string) (string, error) {
	if remote == "" {
		return defaultSocket, nil
	}
	p, ok := strings.CutPrefix(remote, "unix:")
	if !ok || !path.IsAbs(p) || path.Clean(p) != p || path.Base(p) != socketName {
		return "", errorf(types.ErrInvalidNetworkConfig, "ovsdb %q is not of the form unix:/DIRECTORY/%s", model.Shown(remote), socketName)
	}
	return p, nil
}

// hostSocket returns the path of the host's OVSDB socket. A path other than the default counts only if a
// process in the host's network namespace has bound it. That rules out the sockets and symbolic links
// that a pod can create in its volumes, without a look at the file system.
func hostSocket(remote string) (string, error) {
	p, err := socketPath(remote)
	if err != nil || withoutVar(p) == defaultSocket {
		return p, err
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	table, err := os.Open("/proc/thread-self/net/unix")
	if err != nil {
		return "", fmt.Errorf("list the host's sockets: %w", err)
	}
	defer table.Close()
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		// The path is the last column, and no other has a slash.
		line := lines.Text()
		if i := strings.Index(line, " /"); i >= 0 && !strings.Contains(line[:i], "@") && withoutVar(line[i+1:]) == withoutVar(p) {
			return line[i+1:], nil
		}
	}
	if err := lines.Err(); err != nil {
		return "", fmt.Errorf("list the host's sockets: %w", err)
	}
	return "", errorf(types.ErrTryAgainLater, "ovsdb %q: no process in the host's network namespace listens there", model.Shown(remote))
}

// withoutVar resolves /var/run, which is a link to /run.
func withoutVar(p string) string {
	if rest, ok := strings.CutPrefix(p, "/var/run/"); ok {
		return "/run/" + rest
	}
	return p
}
