package ovs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const (
	// CallTimeout bounds a command.
	CallTimeout = 10 * time.Second
	// maxResponse has room for the limits of all 65,536 zones.
	maxResponse = 8 << 20
)

// Control is the control socket of an ovs-vswitchd, the one that ovs-appctl uses.
type Control struct {
	// RunDir has the pid file and the socket.
	RunDir string
}

// Version returns the version of the running ovs-vswitchd, such as 3.1.0.
func (c Control) Version(ctx context.Context) (string, error) {
	output, err := c.Call(ctx, "version")
	line, _, _ := strings.Cut(output, "\n") // ovs-vswitchd (Open vSwitch) 3.1.0
	return line[strings.LastIndex(line, " ")+1:], err
}

// Counter returns the value of a coverage counter.
func (c Control) Counter(ctx context.Context, name string) (uint64, error) {
	output, err := c.Call(ctx, "coverage/read-counter", name)
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(strings.TrimSpace(output), 10, 64)
}

// PurgeMegaflows empties the datapaths' caches. Connections and rules stay.
func (c Control) PurgeMegaflows(ctx context.Context) error {
	_, err := c.Call(ctx, "revalidator/purge")
	return err
}

// Call runs a command and returns its output.
func (c Control) Call(ctx context.Context, command string, args ...string) (string, error) {
	output, err := c.exchange(ctx, command, args)
	if err != nil {
		return "", fmt.Errorf("ovs-vswitchd: %s: %w", command, err)
	}
	return output, nil
}

func (c Control) exchange(ctx context.Context, command string, args []string) (string, error) {
	text, err := os.ReadFile(filepath.Join(c.RunDir, "ovs-vswitchd.pid"))
	if err != nil {
		return "", err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return "", errors.New("the pid file has no pid")
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(c.RunDir, fmt.Sprintf("ovs-vswitchd.%d.ctl", pid)))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	request := struct {
		ID     int      `json:"id"`
		Method string   `json:"method"`
		Params []string `json:"params"`
	}{Method: command, Params: append([]string{}, args...)} // never null
	var response struct{ Result, Error string }
	if err = json.NewEncoder(conn).Encode(request); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxResponse)).Decode(&response)
	}
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case err != nil:
		return "", err
	case response.Error != "":
		return "", errors.New(strings.Join(strings.Fields(response.Error), " "))
	}
	return response.Result, nil
}
