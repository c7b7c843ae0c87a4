package cli

import "testing"

func TestOnlyNamesInATraceGetTheNamespace(t *testing.T) {
	for end, want := range map[string]string{
		"web": "red/web", "blue/web": "blue/web", "outside": "outside", "fd00::1": "fd00::1", "02:00:00:00:00:01": "02:00:00:00:00:01",
	} {
		if got := (Session{Namespace: "red"}).qualifiedEnd(end); got != want {
			t.Errorf("%s became %s, want %s", end, got, want)
		}
	}
}
