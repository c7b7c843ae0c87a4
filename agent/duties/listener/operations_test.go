package listener

import "testing"

func TestOnlyTheServersPlaintextPortIsClosed(t *testing.T) {
	for target, want := range map[string]bool{
		"ptcp:6650": true, "ptcp:6650:192.0.2.1": true, "ptcp:6650:[::1]": true,
		"ptcp:6640:127.0.0.1": false, "ptcp:": false, "ptcp:66500": false, "pssl:6650": false, "tcp:6650": false,
	} {
		if isPlaintextListener(target, 6650) != want {
			t.Errorf("%s: want %t", target, want)
		}
	}
}
