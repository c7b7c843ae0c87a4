package diagnosis

import "testing"

func TestASingleNameIsNotCounted(t *testing.T) {
	names := []string{"a", "b", "c", "d"}
	for count, want := range map[int]string{2: "a, b", 3: "a, b, c", 4: "a, b, 2 more"} {
		if got := joinFirst(names[:count], 2, ", "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
