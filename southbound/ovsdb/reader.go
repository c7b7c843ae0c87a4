package ovsdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"sync"
	"time"
)

// request is a call of a method (JSON-RPC 1.0).
type request struct {
	Method string `json:"method"`
	Params any    `json:"params"`
	ID     any    `json:"id"`
}

// answer is the answer to a request.
type answer struct {
	ID     json.RawMessage `json:"id"`
	Result json.RawMessage `json:"result"`
	Error  json.RawMessage `json:"error"`
}

// message is whatever the server sends: a request, a notification or an answer.
type message struct {
	Method string
	Params json.RawMessage
	answer
}

// read handles what the server sends. It owns the reading side of the connection.
func (s *Session) read() {
	f := &framer{max: s.cfg.MaxMessage}
	f.r = &prober{s: s, framer: f}
	for {
		b, err := f.read()
		if err == nil {
			err = s.handle(b)
		}
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = errors.New("it closed the connection")
			}
			s.fail(err)
			return
		}
	}
}

// decoding lets the large messages of all sessions take turns. A new leader gets them from all hosts
// at once, and a thousand busy goroutines would keep it from confirming its term in time.
var decoding sync.Mutex

// handle handles a message. An error ends the session.
func (s *Session) handle(b []byte) error {
	if len(b) > 4<<10 {
		decoding.Lock()
		defer decoding.Unlock()
	}
	var m message
	if err := json.Unmarshal(b, &m); err != nil {
		return fmt.Errorf("it doesn't speak JSON-RPC: %w", err)
	}
	switch m.Method {
	case "":
		return s.answered(m.answer)
	case "echo":
		return s.echo(m)
	case "update2":
		return s.updated(m.Params)
	default:
		// Servers may say more than this client asks for.
		return nil
	}
}

// echo answers the server's question for a sign of life.
func (s *Session) echo(m message) error {
	b, err := json.Marshal(answer{ID: orNull(m.ID), Result: orNull(m.Params), Error: orNull(nil)})
	if err != nil {
		return fmt.Errorf("answer an echo: %w", err)
	}
	select {
	case s.echos <- b:
		return nil
	default:
		return errors.New("it sends echo requests and doesn't read the answers")
	}
}

func orNull(b json.RawMessage) json.RawMessage {
	if len(b) == 0 {
		return json.RawMessage("null")
	}
	return b
}

// answered gives an answer to the call that waits for it.
func (s *Session) answered(a answer) error {
	id, err := strconv.ParseInt(string(a.ID), 10, 64)
	if err != nil {
		return nil // that of a probe
	}
	s.mu.Lock()
	c := s.waiting[id]
	delete(s.waiting, id)
	s.mu.Unlock()
	switch {
	case c == nil:
		return nil // nobody waits for it any more
	case len(a.Error) > 0 && string(a.Error) != "null":
		c.done <- &Error{server, s.remote, errors.New(refusal(a.Error))}
	default:
		if err := c.take(a.Result); err != nil {
			var refused *RefusedError
			if !errors.As(err, &refused) {
				return err
			}
			c.done <- err
			return nil
		}
		c.done <- nil
	}
	return nil
}

// refusal says in words why the server refused a call.
func refusal(b json.RawMessage) string {
	var text string
	if json.Unmarshal(b, &text) == nil {
		return clip(text)
	}
	var e struct{ Error, Details string }
	if json.Unmarshal(b, &e) == nil && e.Error != "" {
		return clip(e.Error + ": " + e.Details)
	}
	return quote(b)
}

// prober reads from the connection. When the server is silent it sends an echo
// request, and ends the session if that isn't answered.
type prober struct {
	s       *Session
	framer  *framer
	probed  bool
	message time.Time // when the present message began
}

// messageTime bounds how long a message may take from its first byte to its last.
// A server that sends a byte now and then would else be alive for ever.
const messageTime = time.Minute

var errSilent = errors.New("it doesn't answer echo requests")

func (p *prober) Read(b []byte) (int, error) {
	now := time.Now()
	if !p.framer.begun() {
		p.message = now
	}
	for {
		if now.Sub(p.message) > messageTime && p.framer.begun() {
			return 0, fmt.Errorf("it takes more than %v for a message", messageTime)
		}
		if err := p.s.conn.SetReadDeadline(now.Add(p.s.cfg.ProbeInterval)); err != nil {
			return 0, err
		}
		n, err := p.s.conn.Read(b)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			p.probed = false
			return n, err
		}
		if p.probed {
			return 0, errSilent
		}
		p.probed = true
		probe, err := json.Marshal(request{Method: "echo", Params: []any{}, ID: "echo"})
		if err != nil {
			return 0, err
		}
		select {
		case p.s.echos <- probe:
		default:
			return 0, errSilent
		}
		now = time.Now()
	}
}
