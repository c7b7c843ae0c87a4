package testns

import (
	"net"
	"os"
	"slices"
	"testing"
)

func TestMain(m *testing.M) { Main(m) }

func TestOnlyLoopbackIsUp(t *testing.T) {
	current, err := os.Readlink("/proc/self/ns/net")
	if outer := os.Getenv(outerVariable); err != nil || outer == "" || current == outer {
		t.Fatalf("running in %q, started in %q: %v", current, outer, err)
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	var up []string
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 {
			up = append(up, i.Name)
		}
	}
	if !slices.Equal(up, []string{"lo"}) {
		t.Errorf("interfaces %v are up, want only lo", up)
	}
}
