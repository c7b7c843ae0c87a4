package reconcile

import "kvnet/southbound/reconcile/internal/table"

// cookieIndex finds the cells of a switch by the cookie that they want and by the one that the
// switch holds. Both are the same for nearly all cells, and then the cell is indexed once.
// If several cells have one cookie, the last one is found.
//
// Its methods are the only ones that write cell.want and cell.haveCookie. Those that write are
// called with target.mu and target.lookupMu held, the others with either.
type cookieIndex struct {
	installed *table.Index[cell] // by haveCookie
	pending   *table.Index[cell] // by want, unless installed finds the cell by it
}

func newCookieIndex() cookieIndex {
	return cookieIndex{
		installed: table.NewIndex(func(c *cell) uint64 { return c.haveCookie }),
		pending:   table.NewIndex(func(c *cell) uint64 { return c.want }),
	}
}

// grow makes room for the cookies of so many cells.
func (x *cookieIndex) grow(cells int) {
	x.pending.Grow(cells - x.installed.Len())
	x.installed.Grow(cells)
}

// shrink gives back the room that grow has made for pending cookies.
func (x *cookieIndex) shrink() {
	if x.pending.Len() == 0 {
		x.pending = newCookieIndex().pending
	}
}

// holder returns the cell whose rule the switch holds with this cookie, or nil.
func (x *cookieIndex) holder(cookie uint64) *cell {
	return x.installed.Find(cookie, func(c *cell) bool { return c.haveCookie == cookie })
}

// wanting returns the cell that wants a rule with this cookie, or nil.
func (x *cookieIndex) wanting(cookie uint64) *cell {
	if c := x.pendingFor(cookie); c != nil {
		return c
	}
	if c := x.holder(cookie); c != nil && c.want == cookie {
		return c
	}
	return nil
}

func (x *cookieIndex) pendingFor(cookie uint64) *cell {
	return x.pending.Find(cookie, func(c *cell) bool { return c.want == cookie })
}

// setWant sets the cookie that a cell wants; 0: none.
func (x *cookieIndex) setWant(c *cell, cookie uint64) {
	x.pending.Remove(c)
	if c.want = cookie; cookie == 0 {
		return
	}
	if other := x.pendingFor(cookie); other != nil {
		x.pending.Remove(other)
	}
	if x.holder(cookie) != c {
		x.pending.Add(c)
	}
}

// hold makes a cell the holder of a cookie.
func (x *cookieIndex) hold(c *cell, cookie uint64) {
	other := x.holder(cookie)
	if other == c {
		return
	}
	if other != nil {
		x.release(other)
	}
	x.release(c)
	c.haveCookie = cookie
	x.installed.Add(c)
	if c.want == cookie {
		x.pending.Remove(c)
	}
}

// release makes a cell the holder of no cookie.
func (x *cookieIndex) release(c *cell) {
	if x.installed.Remove(c) && c.want == c.haveCookie && x.pendingFor(c.want) == nil {
		x.pending.Add(c)
	}
}
