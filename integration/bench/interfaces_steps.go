package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/northbound/client"
)

// step is a request or a command.
type step struct {
	// route is a method and a path as the OpenAPI document has them, and args are those of kvnet. At most one is set.
	route string
	args  []string
	// name is what users would type.
	name string
	run  func(context.Context, *userSite) error
}

func (s *userSite) run(ctx context.Context, steps ...step) error {
	for _, x := range steps {
		if err := x.run(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// atOnce runs the steps of several users at once.
func atOnce(users ...[]step) step {
	return step{name: "several users", run: func(ctx context.Context, s *userSite) error {
		var all errgroup.Group
		for _, steps := range users {
			all.Go(func() error { return s.run(ctx, steps...) })
		}
		return all.Wait()
	}}
}

func (s *userSite) client(address string) client.Client {
	return client.Client{URL: "http://" + address, User: "onos", Password: "rocks"}
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// request sends a body, which may be nil, and reads the whole response. route may end with a query.
// values take the places of its parameters.
func request(route string, body any, values ...string) step {
	concrete := pathParameter.ReplaceAllStringFunc(route, func(string) (value string) {
		value, values = url.PathEscape(values[0]), values[1:]
		return value
	})
	method, path, _ := strings.Cut(concrete, " ")
	route, _, _ = strings.Cut(route, "?")
	return step{route: route, name: concrete, run: func(ctx context.Context, s *userSite) (err error) {
		var text []byte
		if body != nil {
			if text, err = json.Marshal(body); err != nil {
				return err
			}
		}
		address := s.leader.REST
		if strings.HasPrefix(path, "/metrics") {
			address = s.leader.Metrics
		}
		response, err := s.client(address).Open(ctx, method, path, text)
		if err == nil {
			defer response.Body.Close()
			_, err = io.Copy(io.Discard, response.Body)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", concrete, err)
		}
		return nil
	}}
}

func get(path string, values ...string) step { return request("GET "+path, nil, values...) }

// settled includes all that the leader does because of a step.
func (x step) settled() step {
	run := x.run
	x.run = func(ctx context.Context, s *userSite) error {
		if err := run(ctx, s); err != nil {
			return err
		}
		return s.awaitRules(ctx)
	}
	return x
}

// mayBeRefused is for a step that needs what the simulated site lacks, or that reports its findings by failing.
func (x step) mayBeRefused() step {
	run := x.run
	x.run = func(ctx context.Context, s *userSite) error {
		err := run(ctx, s)
		refusal, refused := errors.AsType[*client.Refusal](err)
		exit, exited := errors.AsType[*exec.ExitError](err)
		if refused && refusal.Status < http.StatusInternalServerError || exited && exit.ExitCode() == 1 {
			return nil
		}
		return err
	}
	return x
}

// outputFile is what commands may create. It is removed after each.
const outputFile = "output"

// kvnet runs a command line without quotes.
func kvnet(line string, values ...any) step {
	args := strings.Fields(fmt.Sprintf(line, values...))
	return step{args: args, name: "kvnet " + strings.Join(args, " "), run: func(ctx context.Context, s *userSite) error {
		return s.runCommand(s.command(ctx, args))
	}}
}

func (s *userSite) command(ctx context.Context, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.Binary, args...)
	cmd.Dir = s.dir
	c := s.client(s.leader.REST)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "EDITOR=true",
		"KVNET_URL=" + c.URL, "KVNET_USER=" + c.User, "KVNET_PASSWORD=" + c.Password, "ONOS_PASSWORD=" + c.Password,
	}
	return cmd
}

// runCommand adds what a command has used to the site's sums.
func (s *userSite) runCommand(cmd *exec.Cmd) error {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	// The peak in the command's rusage would be that of this process, from which it was forked.
	samples := time.NewTicker(finePollInterval)
	defer samples.Stop()
	for {
		select {
		case <-samples.C:
			peak, _ := peakOf(cmd.Process.Pid) // it may just have ended
			s.commandPeak = max(s.commandPeak, peak)
		case err := <-ended:
			s.commandCPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
			if err != nil {
				err = fmt.Errorf("%w: %.300s", err, &stderr)
			} else if strings.Contains(stderr.String(), "the bundle lacks") {
				err = fmt.Errorf("%.300s", &stderr)
			}
			return errors.Join(err, os.RemoveAll(filepath.Join(s.dir, outputFile)))
		}
	}
}

// watching runs a command during some requests, which begin once it has printed something.
func watching(command step, requests ...step) step {
	command.run = func(ctx context.Context, s *userSite) error {
		during, stop := context.WithCancel(ctx)
		defer stop()
		cmd := s.command(during, command.args)
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		output, input := io.Pipe()
		cmd.Stdout = input
		ended := make(chan error, 1)
		go func() { ended <- errors.Join(s.runCommand(cmd), input.Close()) }()
		_, err := output.Read(make([]byte, 1))
		go func() { _, _ = io.Copy(io.Discard, output) }() // until the command ends
		if err == nil {
			err = s.run(ctx, requests...)
		}
		stop()
		if result := <-ended; !errors.Is(result, context.Canceled) {
			return errors.Join(err, result)
		}
		return err
	}
	return command
}

// streaming reads the event stream during some steps.
func streaming(steps ...step) step {
	const path = "/kvnet/v1/events"
	return step{route: "GET " + path, name: "GET " + path, run: func(ctx context.Context, s *userSite) error {
		response, err := s.client(s.leader.REST).Open(ctx, http.MethodGet, path, nil)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		return s.run(ctx, steps...) // their events fit into the socket's buffer
	}}
}
