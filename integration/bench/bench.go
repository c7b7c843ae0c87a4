package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// Bench measures and prints.
type Bench struct {
	Out    io.Writer
	Binary string // of kvnet
	// Earlier is a binary that case u compares Binary with. Empty: none.
	Earlier string
	// Child makes a command that runs this program again and has it print what it
	// measures as JSON, by RunChild with these arguments.
	Child func(ctx context.Context, args ...string) *exec.Cmd
	// Workers is the size of cases q, u, v and x, Ports that of case q. 0: the case's default.
	Workers, Ports int
	// Gateways is how many workers of case u are also gateways on the node egress. All workers then have agents.
	// 0: there are two dedicated gateways and no agents.
	Gateways int
	// Profiles is a directory for the servers' profiles in cases q, r, t, u, v, w and x. Empty: none are saved.
	Profiles string
	// Churn is the duration of case w, in whole minutes. 0: an hour.
	Churn time.Duration
	// Operations is a regular expression for the names of the operations that case x measures. Empty: all.
	Operations string
}

// Parts names the figures, in the order in which they are measured.
const Parts = "abcdefghijklmnopqstvruwx"

// Run measures the parts of which the letters are in parts.
func (b *Bench) Run(ctx context.Context, parts string) error {
	wants := func(letters string) bool { return strings.ContainsAny(parts, letters) }
	root := os.Geteuid() == 0
	if !root && wants("abgklm") {
		fmt.Fprintln(b.Out, "(a), (b), (g), (k), (l) and (m) need real switches in network namespaces, which need root: they are left out.")
	}
	type step struct {
		wanted bool
		run    func(context.Context) ([]figure, error)
	}
	for _, s := range []step{
		{wants("a") && root, b.rules},
		{wants("bg") && root, func(ctx context.Context) ([]figure, error) { return b.inWorld(ctx, wants("b"), wants("g")) }},
		{wants("c"), func(ctx context.Context) ([]figure, error) { return one(b.measurePosts(ctx)) }},
		{wants("de"), b.measureStart},
		{wants("e"), func(ctx context.Context) ([]figure, error) { return one(b.memory(ctx)) }},
		{wants("f"), func(ctx context.Context) ([]figure, error) { return one(b.portChange(ctx)) }},
		{wants("hij"), func(ctx context.Context) ([]figure, error) {
			return b.measureREST(ctx, wants("h"), wants("i"), wants("j"))
		}},
		{wants("klm") && root, func(ctx context.Context) ([]figure, error) { return b.measureHosts(ctx, wants("l"), wants("m")) }},
		{wants("n"), func(ctx context.Context) ([]figure, error) { return one(b.measureFleet(ctx)) }},
		{wants("o"), func(ctx context.Context) ([]figure, error) { return one(b.measureDHCP(ctx)) }},
		{wants("p"), func(ctx context.Context) ([]figure, error) { return one(b.measureGroup(ctx)) }},
		{wants("q"), func(ctx context.Context) ([]figure, error) { return one(b.measureSizing(ctx)) }},
		{wants("s"), func(ctx context.Context) ([]figure, error) { return one(b.measureLimits(ctx)) }},
		{wants("t"), func(ctx context.Context) ([]figure, error) { return one(b.measureLargeGroup(ctx)) }},
		{wants("v"), func(ctx context.Context) ([]figure, error) { return one(b.measureFairness(ctx)) }},
		{wants("r"), func(ctx context.Context) ([]figure, error) { return one(b.measureGrowth(ctx)) }},
		{wants("u"), b.measureRoutedFleet},
		{wants("w"), func(ctx context.Context) ([]figure, error) { return one(b.measureChurn(ctx)) }},
		{wants("x"), b.measureInterfaces},
	} {
		if !s.wanted {
			continue
		}
		figures, err := s.run(ctx)
		for _, f := range figures {
			f.print(b.Out)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// startServer starts a server with a folder of its own, where others may keep their files
// too. stop ends the server and removes the folder. securityGroups is as in server.Config.
func (b *Bench) startServer(ctx context.Context, securityGroups string) (s *server.Server, dir string, stop func() error, err error) {
	return b.startServerWith(ctx, server.Config{SecurityGroups: securityGroups})
}

// startServerWith is startServer with further settings.
func (b *Bench) startServerWith(ctx context.Context, c server.Config) (s *server.Server, dir string, stop func() error, err error) {
	if dir, err = os.MkdirTemp("", "kvnet-bench-"); err != nil {
		return nil, "", nil, fmt.Errorf("make a folder: %w", err)
	}
	c.Binary, c.Dir, c.Name = b.Binary, filepath.Join(dir, "server"), "bench"
	if s, err = server.New(c); err == nil {
		err = s.Start(ctx)
	}
	if err != nil {
		return nil, "", nil, errors.Join(err, os.RemoveAll(dir))
	}
	return s, dir, func() error { return errors.Join(s.Stop(), s.CheckLog(), os.RemoveAll(dir)) }, nil
}

func one(f figure, err error) ([]figure, error) {
	if err != nil {
		return nil, err
	}
	return []figure{f}, nil
}

func (b *Bench) rules(ctx context.Context) (fs []figure, err error) {
	tun, err := measureRules(ctx, gatewayTun, "rules of "+lab.BrTun)
	if err != nil {
		return nil, err
	}
	integration, err := measureRules(ctx, gatewayInt, "rules of "+lab.BrInt)
	if err != nil {
		return []figure{tun}, err
	}
	return []figure{tun, integration}, nil
}

func (b *Bench) inWorld(ctx context.Context, balancer, failOver bool) (fs []figure, err error) {
	w, err := b.newWorld(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	if balancer {
		f, err := w.measureBalancer(ctx)
		if err != nil {
			return fs, err
		}
		fs = append(fs, f)
	}
	if failOver {
		f, err := w.measureFailOver(ctx)
		if err != nil {
			return fs, err
		}
		fs = append(fs, f)
	}
	return fs, nil
}

func (b *Bench) memory(ctx context.Context) (figure, error) {
	var m Memory
	if err := b.child(ctx, &m, "memory"); err != nil {
		return figure{}, err
	}
	var a AuditMemory
	if err := b.child(ctx, &a, "audit"); err != nil {
		return figure{}, err
	}
	return figure{part: "e", ratio: fmt.Sprintf("%.2f KiB of resident memory a rule at %d rules of br-tun (goal 1 KB)", float64(m.RSSRule)/1024, m.Rules),
		details: []string{
			fmt.Sprintf("resident %d bytes a rule once unused memory is given back, %d before that; heap %d", m.RSSRule, m.RSSRuleAsIs, m.HeapRule),
			fmt.Sprintf("beside them the state: heap %d bytes a port", m.HeapPort),
			fmt.Sprintf("over a connection: %d bytes a rule; at most %d while cookies are compared, %d while all is and all owners are computed (goal 2 KB)", a.Installed, a.Cookies, a.Full),
		}}, nil
}

// portChange measures few ports and many in turn, each in a process of its own,
// and takes the better run of each.
func (b *Bench) portChange(ctx context.Context) (figure, error) {
	best := map[int]times{}
	for range 3 {
		for _, ports := range []int{fewPorts, manyPorts} {
			var t times
			if err := b.child(ctx, &t, "port-change", fmt.Sprint(ports)); err != nil {
				return figure{}, err
			}
			if best[ports] == nil || t.median() < best[ports].median() {
				best[ports] = t
			}
		}
	}
	few, many := best[fewPorts], best[manyPorts]
	return figure{part: "f", ratio: fmt.Sprintf("one port change takes %.2f times as long with %d ports as with %d (p50, goal 1.2)", over(many.median(), few.median()), manyPorts, fewPorts),
		details: []string{
			fmt.Sprintf("change of the state to rule sent, %d ports: %s", fewPorts, few.percentiles()),
			fmt.Sprintf("change of the state to rule sent, %d ports: %s", manyPorts, many.percentiles()),
		}}, nil
}

func (b *Bench) child(ctx context.Context, into any, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	cmd := b.Child(ctx, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("measure %s in a process of its own: %w", strings.Join(args, " "), err)
	}
	if err := json.Unmarshal(out, into); err != nil {
		return fmt.Errorf("measure %s in a process of its own: read the result: %w", strings.Join(args, " "), err)
	}
	return nil
}

// RunChild measures one thing in a fresh process and writes it as JSON.
func RunChild(ctx context.Context, out io.Writer, args []string) error {
	var result any
	var err error
	switch {
	case len(args) == 1 && args[0] == "trivial":
		return serveTrivial(os.Stdin, out)
	case len(args) == 1 && args[0] == "memory":
		result, err = MeasureMemory(ctx)
	case len(args) == 1 && args[0] == "audit":
		result, err = MeasureAudit(ctx)
	case len(args) == 2 && args[0] == "switch":
		return serveSwitch(args[1])
	case len(args) == 2 && args[0] == "fleet":
		return serveFleet(args[1])
	case len(args) == 2 && args[0] == "port-change":
		var ports int
		if _, err := fmt.Sscan(args[1], &ports); err != nil {
			return fmt.Errorf("number of ports %q: %w", args[1], err)
		}
		result, err = PortChanges(ctx, ports)
	default:
		return fmt.Errorf("nothing is measured by %q", args)
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(result)
}
