package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"kvnet/northbound/api"
)

// volatileFileSystems lose their files at a reboot, or with their container.
var volatileFileSystems = map[uint32]string{unix.TMPFS_MAGIC: "tmpfs", unix.RAMFS_MAGIC: "ramfs", unix.OVERLAYFS_SUPER_MAGIC: "an overlay"}

// checkPersistence warns of a store that may not outlast a reboot. One in the temporary directory is not meant to.
func (c *Config) checkPersistence() []api.Finding {
	if len(c.StoreEndpoints) > 0 || strings.HasPrefix(c.DataDir, filepath.Clean(os.TempDir())+"/") {
		return nil
	}
	var st unix.Statfs_t
	if unix.Statfs(c.DataDir, &st) != nil {
		return nil // check.Disk reports it
	}
	kind, volatile := volatileFileSystems[uint32(st.Type)]
	if !volatile {
		return nil
	}
	return []api.Finding{{Severity: api.SeverityWarning, Check: "disk", Subject: "server " + c.Name,
		Found: fmt.Sprintf("the store in %s is on %s, so a reboot may erase it", c.DataDir, kind),
		Cure:  "stop the server, move the directory to a persistent disk, and set --data-dir or the chart's servers.dataDir"}}
}
