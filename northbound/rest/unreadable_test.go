package rest

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"kvnet/cluster/store"
	"kvnet/model"
)

// damagedStore can read none of its objects.
type damagedStore struct{ faultyStore }

func (d *damagedStore) find(kind model.Kind, key string) int {
	return slices.IndexFunc(d.unreadable, func(u store.Unreadable) bool { return u.Kind == kind && u.Name == key })
}

func (d *damagedStore) Get(_ context.Context, kind model.Kind, key string) (model.Object, error) {
	if d.find(kind, key) < 0 {
		return nil, store.ErrNotFound
	}
	return nil, &store.UnreadableError{Kind: kind, Name: key, Err: store.ErrDamaged}
}

func (d *damagedStore) Update(ctx context.Context, kind model.Kind, key string, _ func(model.Object) (model.Object, error)) (int64, error) {
	_, err := d.Get(ctx, kind, key)
	return 0, err
}

func (d *damagedStore) Delete(_ context.Context, kind model.Kind, key string) (int64, error) {
	i := d.find(kind, key)
	if i < 0 {
		return 0, store.ErrNotFound
	}
	d.unreadable = slices.Delete(d.unreadable, i, i+1)
	return 1, nil
}

func TestObjectsThatCannotBeReadAreListedWithThePathThatDeletesThem(t *testing.T) {
	t.Parallel()
	d := &damagedStore{}
	for _, kind := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
		name := "a/b"
		switch kind {
		case model.KindPort:
			name = "02:00:00:00:00:01"
		case model.KindAPIConfig:
			name = model.APIConfigKey
		}
		d.unreadable = append(d.unreadable, store.Unreadable{Key: "k/" + string(kind), Kind: kind, Name: name, Err: store.ErrDamaged})
	}
	l := newLab(t, onFaulty(&d.faultyStore), func(c *Config) { c.Store = d })
	var got struct{ Values []unreadableJSON }
	if err := json.Unmarshal(l.must(200, "GET", ownPath+"/unreadable", "").body, &got); err != nil {
		t.Fatal(err)
	}
	if len(got.Values) != len(d.unreadable) {
		t.Fatalf("%d are listed, want %d", len(got.Values), len(d.unreadable))
	}
	r := l.must(409, "PUT", networkingPath+"/router/a%2Fb", `{"name":"a/b","mac":"02:00:00:00:00:01"}`)
	if !strings.Contains(string(r.body), `router \"a/b\"`) || !strings.Contains(string(r.body), "delete it") {
		t.Errorf("the answer to a PUT doesn't say what to do: %s", r.body)
	}
	for _, v := range got.Values {
		if wanted := slices.Contains(model.WantedKinds, model.Kind(v.Kind)); wanted != (v.Path != "") {
			t.Errorf("%s: path %q", v.Kind, v.Path)
		} else if wanted {
			l.must(204, "DELETE", v.Path, "")
		}
	}
	if len(d.unreadable) != len(model.DecidedKinds) {
		t.Errorf("not deleted: %v", d.unreadable)
	}
}
