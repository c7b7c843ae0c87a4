package queue

import "testing"

type letter string

func (letter) Tenant() string { return "blue" }

func TestBackgroundItemsGetEverySecondTurn(t *testing.T) {
	q := NewFair[letter](1)
	defer q.ShutDown()
	q.Add("X")
	for _, item := range []letter{"a", "b", "c", "d", "Z", "X"} {
		q.AddBackground(item)
	}
	q.Add("Y")
	q.Add("Z")
	var order letter
	for q.Len() > 0 {
		item, _ := q.Get()
		order += item
		q.Done(item)
	}
	if want := letter("XaYbZcd"); order != want {
		t.Errorf("the order is %s, want %s", order, want)
	}
	if left := len(q.turns.background) + len(q.turns.tenants); left > 0 {
		t.Errorf("the empty queue has %d entries", left)
	}
}
