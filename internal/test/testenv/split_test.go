package testenv

import (
	"flag"
	"reflect"
	"testing"
)

func setTestFlag(t *testing.T, name, value string) {
	set := func(value string) {
		if err := flag.Set("test."+name, value); err != nil {
			t.Fatal(err)
		}
	}
	before := testFlag(name)
	t.Cleanup(func() { set(before) })
	set(value)
}

func TestSplitRunsEachCaseOnceAndInOrder(t *testing.T) {
	for _, c := range []struct {
		parallel, run string
		want          [][]int
	}{
		{"3", "TestTable", [][]int{{1, 3, 5}, {2, 4}}},
		{"1", "TestTable", [][]int{{1, 2, 3, 4, 5}}},
		{"3", "TestTable/case", [][]int{{1, 2, 3, 4, 5}}},
	} {
		setTestFlag(t, "parallel", c.parallel)
		setTestFlag(t, "run", c.run)
		var got [][]int
		newLab := func() int {
			got = append(got, nil)
			return len(got) - 1
		}
		Split([]int{1, 2, 3, 4, 5}, newLab, func(lab, n int) { got[lab] = append(got[lab], n) })
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("-parallel %s -run %s: the labs ran %v, want %v", c.parallel, c.run, got, c.want)
		}
	}
}
