package testenv

import (
	"cmp"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
)

// Condition is a property of the place in which a test runs. One that begins with a dash is a flag of the test's package.
type Condition string

// The long suite provides these conditions to the tests that ask for them.
const (
	// KernelDatapath is the shipped stack. Its clock is virtual, unless the test asks for RealClock too.
	KernelDatapath Condition = "kernel"
	// HostSwitch is this machine's kernel and Open vSwitch, on the userspace datapath.
	HostSwitch Condition = "host-switch"
	// ImageUserspace is the Open vSwitch of the switch's image, on the userspace datapath.
	ImageUserspace Condition = "image-userspace"
	// VirtualClock advances only while all processes wait. It comes with the shipped stack.
	VirtualClock Condition = "virtual-clock"
	RealClock    Condition = "real-clock"
	// IdleMachine is asked for by Alone.
	IdleMachine  Condition = "idle"
	RaceDetector Condition = "race"
	Short        Condition = "-test.short"
	APIServer    Condition = "-apiserver"
)

// The long suite and its tests talk through these environment variables, and through the attributes of tests.
const (
	// EntryVariable has the name of the test or subtest that the suite has selected. A repetition lacks it.
	EntryVariable = "KVNET_TEST_ENTRY"
	// IdleVariable is set if no other test can delay this one.
	IdleVariable = "KVNET_TEST_IDLE"

	// NeedsAttribute lists the conditions under which a test must run instead.
	NeedsAttribute = "needs"
	// RepeatAttribute lists the conditions under which it must run as well.
	RepeatAttribute = "repeat"
	// ReleaseAttribute has the command of the release suite that runs it.
	ReleaseAttribute = "release"
)

// IsFlag reports whether c is a flag of the test's package.
func (c Condition) IsFlag() bool { return strings.HasPrefix(string(c), "-") }

// Holds reports whether this process has the condition. It is false for those that only Repeat takes.
func (c Condition) Holds() bool {
	switch c {
	case KernelDatapath:
		return os.Getenv("OVS_DATAPATH") == "system"
	case HostSwitch:
		return !KernelDatapath.Holds() && os.Getenv("LAB_CLOCK") == ""
	case VirtualClock:
		return os.Getenv("LAB_CLOCK") == "virtual" // integration/kernel/run sets it
	case RealClock:
		return !VirtualClock.Holds()
	case IdleMachine:
		return os.Getenv(IdleVariable) != ""
	}
	name, value, _ := strings.Cut(strings.TrimPrefix(string(c), "-"), "=")
	f := flag.Lookup(name)
	return c.IsFlag() && f != nil && f.Value.String() == cmp.Or(value, "true")
}

func allHold(conditions []Condition) bool {
	return !slices.ContainsFunc(conditions, func(c Condition) bool { return !c.Holds() })
}

// Need skips a test or subtest unless all conditions hold. The long suite then runs it where they do.
func Need(t testing.TB, conditions ...Condition) {
	t.Helper()
	if !allHold(conditions) {
		runElsewhere(t, conditions)
	}
}

// Prefer is Need in the long suite, and has no effect in any other run.
func Prefer(t testing.TB, conditions ...Condition) {
	t.Helper()
	if _, inSuite := os.LookupEnv(EntryVariable); inSuite {
		Need(t, conditions...)
	}
}

// Separate makes a subtest an entry of the long suite, with its own process and result. It is for the cases of a table
// that takes many minutes, if each builds its own lab.
func Separate(t testing.TB) {
	t.Helper()
	selected, inSuite := os.LookupEnv(EntryVariable)
	if inSuite && !strings.HasPrefix(selected+"/", t.Name()+"/") {
		runElsewhere(t, nil)
	}
}

// Repeat has the long suite run a test once more, under other conditions.
func Repeat(t testing.TB, conditions ...Condition) {
	tellSuite(t, RepeatAttribute, join(conditions))
}

// SkipUntilRelease skips a test that needs an environment which only a release sets up. command says how to run it.
func SkipUntilRelease(t testing.TB, command string) {
	t.Helper()
	tellSuite(t, ReleaseAttribute, strings.Join(strings.Fields(command), " ")) // an attribute has one line
	t.Skipf("a release test: run %s", command)
}

func runElsewhere(t testing.TB, conditions []Condition) {
	t.Helper()
	tellSuite(t, NeedsAttribute, join(conditions))
	t.Skipf("make test-long runs it by itself, with: %s", join(conditions))
}

func tellSuite(t testing.TB, attribute, value string) {
	if _, inSuite := os.LookupEnv(EntryVariable); inSuite {
		t.Attr(attribute, value)
	}
}

func join(conditions []Condition) string {
	var words []string
	for _, c := range conditions {
		words = append(words, string(c))
	}
	return strings.Join(words, " ")
}
