package qemu

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// monitor runs a command of the human monitor, and returns what that prints.
func (q *Process) monitor(command string) (string, error) {
	conn, err := q.dial("qmp")
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, `{"execute":"qmp_capabilities"}
		{"execute":"human-monitor-command","arguments":{"command-line":%q},"id":"command"}`, command); err != nil {
		return "", err
	}
	for messages := json.NewDecoder(conn); ; {
		var m struct {
			Error  struct{ Desc string }
			ID     string
			Return json.RawMessage
		}
		switch err := messages.Decode(&m); {
		case err != nil:
			return "", fmt.Errorf("read from QEMU: %w", err)
		case m.Error.Desc != "":
			return "", errors.New(m.Error.Desc)
		case m.ID != "":
			var out string
			err = json.Unmarshal(m.Return, &out)
			return out, err
		}
	}
}

// SetPaused stops or resumes the machine. Unlike a signal, that stops its clock too.
func (q *Process) SetPaused(paused bool) error {
	command := "cont"
	if paused {
		command = "stop"
	}
	_, err := q.monitor(command)
	return err
}

// Uptime reads the machine's own clock from the counter of its HPET, which Linux starts early in its boot.
func (q *Process) Uptime() (time.Duration, error) {
	const tick = 10 * time.Nanosecond
	out, err := q.monitor("xp /1gx 0xfed000f0")
	if err != nil {
		return 0, err
	}
	var address, ticks int64
	if _, err := fmt.Sscanf(out, "%x: 0x%x", &address, &ticks); err != nil {
		return 0, fmt.Errorf("read the HPET from %q: %w", out, err)
	}
	return time.Duration(ticks) * tick, nil
}
