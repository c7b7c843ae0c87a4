package localswitch

import (
	"context"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func TestOnlyAProcessWithoutProgressOrInAnEndlessLoopHangs(t *testing.T) {
	const loop = "while :; do :; done"
	for name, c := range map[string]struct {
		script  string
		signal  syscall.Signal
		cpuTime time.Duration
		hangs   bool
	}{
		"blocked":      {"exec sleep 1000", 0, time.Hour, true},
		"stopped":      {loop, syscall.SIGSTOP, time.Hour, true},
		"endless loop": {loop, 0, 50 * time.Millisecond, true},
		"slow":         {loop, 0, time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := limits{sampleInterval: time.Millisecond, idleSamples: 20, cpuTime: c.cpuTime}
			watch := time.Minute
			if !c.hangs {
				watch = 500 * l.sampleInterval
			}
			cmd := exec.CommandContext(t.Context(), "sh", "-c", c.script)
			check(t, cmd.Start())
			t.Cleanup(func() { _ = cmd.Wait() }) // it reports the signal
			check(t, cmd.Process.Signal(c.signal))
			ctx, cancel := context.WithTimeout(t.Context(), watch)
			defer cancel()
			if got := l.exceeded(ctx, cmd.Process.Pid); got != c.hangs {
				t.Errorf("it hangs: %t", got)
			}
		})
	}
}
