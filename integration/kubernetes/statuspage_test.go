package kubernetes

import (
	"testing"

	"kvnet/integration/internal/browser"
)

func TestTheStatusPageShowsTeamsAndTheirPeering(t *testing.T) {
	browser.Need(t)
	l := newPeeringLab(t)
	l.blue.consent()
	l.blue.shows(`"state":"Waiting"`)
	l.red.shows("!blue") // only the administrator sees the request
	browser.Run(l.ctx, t, l.Servers[0].Server, "blue waits for red")
	l.red.consent()
	browser.Run(l.ctx, t, l.Servers[0].Server, "blue and red are peers")
}
