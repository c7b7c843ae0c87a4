package kubernetes

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"kvnet/cluster/store"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// settling is how long a transient reason must last to become an event.
const settling = 3 * time.Second

// repetition is how often an event is written again while its reason lasts.
const repetition = 10 * time.Minute

// journal keeps the findings of each subject's last reconciliation, logs them, and writes their events.
type journal struct {
	events   *kubeevent.Writer
	log      *slog.Logger
	patience time.Duration
	// later queues a subject after a time.
	later func(subject, time.Duration)

	mu    sync.Mutex
	said  map[subject]failure               // what was last logged about a subject
	noted map[subject]map[noteKey]time.Time // when each event about it is due
}

// failure is why a subject is not as it is wanted.
type failure struct {
	text string
	// refusals has the reason of each object.
	refusals map[types.UID]string
	// first is the first of those objects. It may be nil.
	first *source.Object
}

// noteKey identifies an event.
type noteKey struct {
	uid  types.UID
	text string
}

// objectChanged reports what is wrong with a new version of an object by itself.
func (j *journal) objectChanged(c source.Change) {
	if o := c.New; o != nil && o.Kind == c.Kind && o.Complaint() != "" && (c.Old == nil || c.Old.UID != o.UID || c.Old.Complaint() != o.Complaint()) {
		j.log.Warn("a Kubernetes object has a problem", "object", o.String(), "error", o.Complaint())
		j.events.Add(eventAbout(o, complaintReason(o), o.Complaint()))
	}
	j.reportWidening(c.Old, c.New)
}

const reasonWidened = "Widened"

// reportWidening writes an event if an edit has removed a restriction. Either version may be nil.
func (j *journal) reportWidening(old, next *source.Object) {
	if old == nil || next == nil || old.UID != next.UID || next.Err != nil {
		return
	}
	lost := source.LostFromRules(old, next)
	before := source.TeamObject(old)
	after := source.TeamObject(next)
	var blank *source.BlankError
	switch {
	case before == nil || after == nil || after.Err != nil:
	case before.Generation != after.Generation:
		lost = append(lost, team.LostRestrictions(before.Spec, after.Spec)...)
	case errors.As(before.Err, &blank):
		// Only kubectl's annotation had the key, so an export of the invalid object lacks it too.
		lost = append(lost, blank.Path)
	}
	if len(lost) > 0 {
		text := "an edit has removed " + source.JoinFirst(lost) + ", so it may apply more widely or allow more: if that is not meant, look for a blank value in its template"
		j.log.Warn("a Kubernetes object has lost a restriction", "object", next.String(), "warning", text)
		j.events.Add(eventAbout(next, reasonWidened, text))
	}
}

// record takes the result of a reconciliation. Each finding is logged and becomes an event once.
func (j *journal) record(x subject, err error) {
	if errors.Is(err, store.ErrConflict) && !isTaken(err) || errors.Is(err, store.ErrUnavailable) || errors.Is(err, source.ErrUnsynced) || errors.Is(err, errViewPending) {
		return // the next attempt will tell
	}
	if err == nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		delete(j.said, x)
		delete(j.noted, x)
		return
	}
	j.mu.Lock()
	before := j.noted[x] // only this worker has the subject
	j.mu.Unlock()
	f := failure{text: sentence(err), refusals: map[types.UID]string{}}
	noted, reasons, early, now := map[noteKey]time.Time{}, map[types.UID]int{}, false, time.Now()
	for _, r := range source.Findings(err) {
		if reasons[r.Object.UID]++; reasons[r.Object.UID] > source.MaxReasons {
			continue
		}
		key := noteKey{r.Object.UID, sentence(r.Err)}
		f.refusals[key.uid] = key.text
		f.first = cmp.Or(f.first, r.Object)
		due, known := before[key]
		if !known && r.IsTransient() {
			due = now.Add(min(settling, j.patience))
		}
		if wait := due.Sub(now); wait > 0 {
			if wait <= settling {
				early = true
				j.later(x, wait)
			}
		} else if j.events.Add(eventOf(r)) {
			due = now.Add(repetition)
		}
		noted[key] = due
	}
	j.mu.Lock()
	j.noted[x] = noted
	news := !early && j.said[x].text != f.text
	if !early {
		j.said[x] = f
	}
	j.mu.Unlock()
	switch {
	case !news:
	case warning.IsOnlyAdvisory(err):
		j.log.Warn("a Kubernetes object is in effect, but has a warning", "what", x.String(), "warning", f.text)
	default:
		j.log.Warn("cannot apply changes from Kubernetes; retrying", "what", x.String(), "error", f.text)
	}
}

// refusalOf returns why an object is invalid or was refused, or "". It makes the object's subjects inputs of its status.
func (j *journal) refusalOf(db state.View, o *source.Object) (why string) {
	subjects := storeSubjects(o)
	if o.Spec != nil {
		subjects = append(subjects, subject{definitionKind, o.Path()})
	}
	if o.Err != nil {
		why = o.Complaint()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, x := range subjects {
		db.ReadInput(x.ref())
		why = cmp.Or(why, j.said[x].refusals[o.UID])
	}
	return why
}

// refused is what can't be had: objects that can't be used, and what others want.
func (j *journal) refused(objects source.Snapshot) (out []Refused) {
	for _, k := range source.Kinds {
		for _, o := range objects.All(k) {
			if o.Complaint() != "" {
				out = append(out, Refused{Object: o.String(), Reason: o.Complaint(), Warning: o.Err == nil}.withRemedyFor(o))
			}
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for x, why := range j.said {
		out = append(out, Refused{Object: x.String(), Reason: why.text, Warning: x.kind == allocatedKind}.withRemedyFor(why.first))
	}
	slices.SortFunc(out, func(a, b Refused) int {
		return cmp.Or(cmp.Compare(a.Object, b.Object), cmp.Compare(a.Reason, b.Reason))
	})
	return out
}

// withRemedyFor says how to correct an object, which may be nil. An edit of a running pod would end its warning and change nothing.
func (r Refused) withRemedyFor(o *source.Object) Refused {
	switch {
	case o == nil:
	case o.IsPod():
		r.Remedy = "correct what the message names, and recreate the pod: it keeps the interfaces, addresses and routes with which it started"
	default:
		r.Edit = o.EditCommand()
	}
	return r
}
