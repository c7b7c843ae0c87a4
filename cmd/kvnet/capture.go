package main

import (
	"cmp"
	"context"
	"math"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/northbound/api"
)

// captureFlags are those of `kvnet capture`.
type captureFlags struct {
	file                 string
	tcp, udp             uint16
	icmp                 bool
	count, size, snaplen int
	duration             time.Duration
}

func captureCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "capture VM -w FILE [--tcp PORT | --udp PORT | --icmp]",
		Short: "Capture the packets of a VM or pod as pcap",
		Long: `Capture what a VM sends and receives, as pcap. It needs an admin, and an agent with --capture
on the VM's node. VM is a name, NAME.INTERFACE, or the MAC or address of one of its ports.

The capture has all that the VM sends, also what kvnet then drops. It lacks what kvnet drops
on the way to the VM. It ends at a limit, with Ctrl-C, or when the VM migrates or stops.
Messages go to standard error. An existing file is not overwritten.`,
		Example: `  kvnet capture default/vm1 -w - | tcpdump -n -r -
  kvnet capture vm1 --udp 67 --count 4 -w dhcp.pcap
  kvnet capture vm1 --duration 10m -w - | wireshark -k -i -`,
		Args: usage.Arguments("VM"),
	})
	var flags captureFlags
	f := c.Flags()
	f.StringVarP(&flags.file, "write", "w", "", "pcap `file` to create, or - for standard output")
	f.StringVarP(&c.namespace, "namespace", "n", "", "namespace of the VM")
	f.Uint16Var(&flags.tcp, "tcp", 0, "only TCP from or to this `port`")
	f.Uint16Var(&flags.udp, "udp", 0, "only UDP from or to this `port`")
	f.BoolVar(&flags.icmp, "icmp", false, "only ICMP and ICMPv6")
	f.IntVarP(&flags.count, "count", "c", 0, "end after this many `packets`")
	f.DurationVar(&flags.duration, "duration", api.DefaultCaptureSeconds*time.Second, "end after this time, at most 10m")
	f.IntVar(&flags.size, "size", api.MaxCaptureMegabytes, "end at this many `megabytes`, at most 100")
	f.IntVarP(&flags.snaplen, "snaplen", "s", 0, "keep only this many `bytes` of each packet")
	c.ValidArgsFunction = func(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return c.namesOf("ports")(cmd, args, begun)
	}
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		q, err := flags.query(f, args[0])
		if err != nil {
			return err
		}
		if out, ok := s.Out.(*os.File); ok && flags.file == "-" {
			if term.IsTerminal(int(out.Fd())) {
				return usage.Errorf("--write: standard output is a terminal; add | tcpdump -n -r - or name a file, and run kubectl exec without -t")
			}
			signal.Ignore(syscall.SIGPIPE) // it would end the process before the summary
			var stop func()
			ctx, stop = whileRead(ctx, out)
			defer stop()
		}
		return s.Capture(ctx, q, flags.file)
	})
}

func (c captureFlags) query(f *pflag.FlagSet, vm string) (api.CaptureQuery, error) {
	q := api.CaptureQuery{
		VM: vm, Port: max(c.tcp, c.udp),
		Count: uint32(c.count), Seconds: uint32(c.duration / time.Second), Megabytes: uint32(c.size), Snaplen: uint32(c.snaplen),
	}
	for _, n := range []struct {
		flag               string
		value, least, most int
	}{
		{"tcp", int(c.tcp), 1, math.MaxUint16},
		{"udp", int(c.udp), 1, math.MaxUint16},
		{"count", c.count, 1, api.MaxCaptureCount},
		{"size", c.size, 1, api.MaxCaptureMegabytes},
		{"snaplen", cmp.Or(c.snaplen, api.MaxSnaplen), api.MinSnaplen, api.MaxSnaplen}, // 0 is as in tcpdump
	} {
		if f.Changed(n.flag) && (n.value < n.least || n.value > n.most) {
			return q, usage.Errorf("--%s: %d is not from %d to %d", n.flag, n.value, n.least, n.most)
		}
	}
	switch {
	case vm == "":
		return q, usage.Errorf("the name of the VM is empty")
	case c.file == "":
		// Through kubectl exec, the command cannot see whether its output ends on a terminal.
		return q, usage.Errorf("kvnet capture needs -w FILE, or a pipe such as: -w - | tcpdump -n -r -")
	case c.duration < time.Second || c.duration > api.MaxCaptureSeconds*time.Second || c.duration%time.Second != 0:
		return q, usage.Errorf("--duration: %s is not a whole number of seconds from 1s to 10m", c.duration)
	case c.tcp != 0 && c.udp != 0 || c.icmp && q.Port != 0:
		return q, usage.Errorf("--tcp, --udp and --icmp cannot be used together")
	case c.tcp != 0:
		q.Protocol = model.ProtocolTCP
	case c.udp != 0:
		q.Protocol = model.ProtocolUDP
	case c.icmp:
		q.Protocol = model.ProtocolICMP
	}
	return q, nil
}

// whileRead returns a context that ends with EPIPE when the reader of a pipe has gone. For a quiet VM, no write would show that.
func whileRead(ctx context.Context, out *os.File) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for pause.For(ctx, 200*time.Millisecond) {
			// Without events, poll reports only errors and hang-ups. If it fails, the next write tells.
			if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(out.Fd())}}, 0); n > 0 {
				cancel(syscall.EPIPE)
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}
