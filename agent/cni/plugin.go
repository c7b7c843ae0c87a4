// Package cni is the CNI plugin {"type":"kvnet"}. It connects a container to br-int with a veth pair
// and records in OVSDB whose interface that is. It neither knows nor chooses a network: the server
// binds the interface to a port, and until then the switch drops its frames. A pod that runs no VM
// also gets its addresses and routes from the server.
//
// The plugin runs as root, and a tenant may have written its configuration, the MAC and the name of
// the interface. Only the container's id, its namespace and the pod's identity come from the runtime.
package cni

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"
)

// timeout bounds a command, and again the rollback of ADD. The kubelet waits for two minutes.
const timeout = 40 * time.Second

// errNotAvailable is the error code of STATUS for a plugin that cannot serve ADD.
const errNotAvailable = 50

// Invoked reports whether a container runtime has started this process as a plugin.
func Invoked() bool { return os.Getenv("CNI_COMMAND") != "" }

// Main runs the command that the environment names, and returns the exit code.
func Main() int {
	commands := skel.CNIFuncs{Add: timed(add), Del: timed(del), Check: timed(check), GC: timed(collect), Status: timed(status)}
	failure := skel.PluginMainFuncsWithError(commands, version.All, "")
	if failure == nil {
		return 0
	}
	if err := failure.Print(); err != nil {
		fmt.Fprintln(os.Stderr, failure, err)
	}
	return 1
}

func timed(command func(context.Context, *skel.CmdArgs) error) func(*skel.CmdArgs) error {
	return func(args *skel.CmdArgs) error {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		err := command(ctx, args)
		if err == nil {
			return nil
		}
		// skel would print the innermost *types.Error alone, without what was wrapped around it.
		code := types.ErrInternal
		if coded := (*types.Error)(nil); errors.As(err, &coded) {
			code = coded.Code
		}
		return types.NewError(code, "kvnet: "+err.Error(), "")
	}
}

// errorf returns an error with a code of the CNI specification.
func errorf(code uint, format string, args ...any) error {
	return types.NewError(code, fmt.Sprintf(format, args...), "")
}
