// Package sample is the body of the sample's tests.
package sample

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"kvnet/internal/test/testenv"
)

var hasFlag = flag.Bool("flag", false, "stands for an environment")

// Run notes that a test has started, and does what the variable BEHAVIOUR says of it.
func Run(t *testing.T) {
	line := t.Name()
	if *hasFlag {
		line += "+flag"
	}
	if testenv.IdleMachine.Holds() {
		line += "+idle"
	}
	ran, _ := os.ReadFile(os.Getenv("RAN"))
	if err := os.WriteFile(os.Getenv("RAN"), fmt.Appendln(ran, line), 0o600); err != nil {
		t.Fatal(err)
	}

	switch behaviour := os.Getenv("BEHAVIOUR"); {
	case behaviour == t.Name()+":fails":
		t.Error("it fails")
	case behaviour == t.Name()+":skips":
		t.Skip("it skips")
	case behaviour == t.Name()+":crashes":
		os.Exit(3)
	case behaviour == t.Name()+":edits":
		if err := os.WriteFile("edited", nil, 0o600); err != nil {
			t.Fatal(err)
		}
	case behaviour == "third:hangs" && len(strings.Fields(string(ran))) == 2:
		time.Sleep(time.Hour)
	}
}
