package switchsync

import "time"

// auditTimer schedules the periodic audits of a switch. It stretches an interval at its end,
// because a new leader has counted no rules at the beginning of its first one.
type auditTimer struct {
	*time.Timer
	cfg      *Config
	began    time.Time
	interval time.Duration // before it is stretched
}

func newAuditTimer(c *Config) *auditTimer {
	interval := FirstInterval(c.AuditInterval)
	return &auditTimer{Timer: time.NewTimer(interval), cfg: c, began: time.Now(), interval: interval}
}

// expire sets the timer again after it has fired, and reports whether an audit is due.
func (t *auditTimer) expire() (due bool) {
	if rest := t.cfg.Budget.scale(t.interval) - time.Since(t.began); rest > 0 {
		t.Reset(rest)
		return false
	}
	t.began = time.Now()
	t.interval = jitter(t.cfg.AuditInterval)
	t.Reset(t.interval)
	return true
}

// retry makes an audit due again shortly.
func (t *auditTimer) retry() {
	t.interval = 0
	t.Reset(jitter(auditRetry))
}
