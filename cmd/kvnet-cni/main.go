// Command kvnet-cni is kvnet's CNI plugin alone. Multus runs a plugin process for each pod that starts
// or ends, all within its own memory limit, and this one needs a fraction of kvnet's memory.
package main

import (
	"os"
	"runtime"
	"runtime/debug"

	"kvnet/agent/cni"
)

func main() {
	// The runtime keeps memory for each processor, and by default collects nothing below 4 MB.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(25)
	os.Exit(cni.Main())
}
