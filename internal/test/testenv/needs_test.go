package testenv

import (
	"runtime"
	"sync"
	"testing"
)

type outcome struct {
	testing.TB
	result string
}

func (o *outcome) end(result string) {
	o.result = result
	runtime.Goexit()
}

func (o *outcome) Fatalf(string, ...any) { o.end("fails") }
func (o *outcome) Skipf(string, ...any)  { o.end("is skipped") }

func TestTheModeDecidesWhatAMissingProgramMeans(t *testing.T) {
	const absent = "no-such-program"
	reported.Store(absent, true) // keeps the terminal quiet
	for _, c := range []struct{ mode, program, want string }{
		{"", "sh", "runs"},
		{"", absent, "is skipped"},
		{modeUnit, "sh", "is skipped"},
		{modeAll, "sh", "runs"},
		{modeAll, absent, "fails"},
	} {
		t.Setenv(modeVariable, c.mode)
		o := &outcome{t, "runs"}
		var test sync.WaitGroup
		test.Go(func() { NeedPrograms(o, c.program) })
		test.Wait()
		if o.result != c.want {
			t.Errorf("in mode %q a test that needs %s %s, want: %s", c.mode, c.program, o.result, c.want)
		}
	}
}
