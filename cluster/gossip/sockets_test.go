package gossip

import (
	"log"
	"strings"
	"testing"
	"time"
)

func TestADatagramKeepsOnlyItsOwnBytes(t *testing.T) {
	s, err := listenOn("127.0.0.1", 0, log.Default())
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Shutdown(); err != nil {
			t.Error(err)
		}
	}()
	want := []string{"the first", strings.Repeat("long", 15000), "the third"}
	for _, text := range []string{"", want[0], want[1], want[2], "unread at the shutdown"} {
		if _, err := s.WriteTo([]byte(text), s.address().String()); err != nil {
			t.Fatal(err)
		}
	}
	var got [][]byte
	for range want {
		select {
		case p := <-s.PacketCh():
			got = append(got, p.Buf)
		case <-time.After(time.Minute):
			t.Fatalf("only %d datagrams have arrived", len(got))
		}
	}
	for i, b := range got {
		if string(b) != want[i] || cap(b) > 2*len(b) {
			t.Errorf("datagram %d is %.20q, with room for %d bytes", i, b, cap(b))
		}
	}
}
