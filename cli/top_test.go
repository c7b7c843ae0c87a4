package cli

import (
	"testing"
	"time"

	"kvnet/northbound/api"
)

func TestTopShowsRatesBetweenTwoReadings(t *testing.T) {
	reading := func(second int64, n uint64, unread ...string) api.Traffic {
		return api.Traffic{
			Key: "mac", Name: "vm", Time: time.Unix(second, 0), Unread: unread,
			Sent: api.TrafficCounter{Packets: n, Bytes: 1500 * n}, Received: api.TrafficCounter{Packets: n, Bytes: 60 * n},
			Drops: []api.Drops{{Description: "port security", Packets: 9000 + n/100}, {Description: "no route", Packets: n / 10}},
		}
	}
	got := new(table).format(Session{}.topLines(ports, []rates{
		ratesBetween(reading(0, 1000), reading(2, 3000)),
		ratesBetween(reading(0, 1000), reading(2, 10)), // reset
		ratesBetween(reading(0, 0, "w1/br-int"), reading(2, 3000)),
	}))
	want := `VM   MAC   SENT        RECEIVED    PACKETS/S   DROPS/S     TOP DROP REASON
vm   mac   12Mbit/s    480kbit/s   2k          110         no route
vm   mac   0bit/s      0bit/s      0           0           <none>
vm   mac   <unknown>   <unknown>   <unknown>   <unknown>   <none>
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
