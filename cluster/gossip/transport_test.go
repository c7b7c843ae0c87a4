package gossip

import (
	"fmt"
	"log"
	"sync/atomic"
	"testing"

	"kvnet/internal/test/testenv"
)

func TestAFailedStartDoesNotWaitForUnreadDatagrams(t *testing.T) {
	tr, port, err := newSockets("127.0.0.1", 0, log.New(t.Output(), "", 0))
	if err != nil {
		t.Fatal(err)
	}
	for range 10 {
		if _, err := tr.WriteTo([]byte("ping"), fmt.Sprint("127.0.0.1:", port)); err != nil {
			t.Fatal(err)
		}
	}
	<-tr.PacketCh()
	var ended atomic.Bool
	go func() {
		tr.abort()
		ended.Store(true)
	}()
	testenv.Until(t, "the listeners end", ended.Load)
}
