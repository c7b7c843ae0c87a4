package spelling_test

import (
	"slices"
	"testing"

	"kvnet/internal/spelling"
)

func TestOnlyACloseNameIsSuggested(t *testing.T) {
	t.Parallel()
	known := slices.Values([]string{"gatewayIp", "id", "mtu", "name", "protocol", "rest-listen"})
	for word, want := range map[string]string{
		"gatewayIP": "gatewayIp", "gateway_ip": "gatewayIp", "gateway": "gatewayIp", "protocoll": "protocol", "naem": "name",
		"rest_listen": "rest-listen", "ID": "id", "ip": "", "colour": "", "": "",
	} {
		if want != "" {
			want = "; did you mean " + want + "?"
		}
		if got := spelling.Hint(word, known); got != want {
			t.Errorf("%q: %q, want %q", word, got, want)
		}
	}
}
