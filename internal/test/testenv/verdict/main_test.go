package main

import "testing"

func TestASuiteWithoutResultsFails(t *testing.T) {
	if run([]string{t.TempDir(), "TestLong"}) == nil {
		t.Error("it passes")
	}
}

func TestANamedTestMustHavePassed(t *testing.T) {
	for _, c := range []struct {
		run, name string
		passes    bool
	}{
		{"long", "TestLong", true},
		{"long", "TestTable", true},
		{"long", "TestTable$/^lo", true},
		{"long", "TestTable/forgotten", false},
		{"long", "TestLong/renamed", false},
		{"long", "TestRenamed", false},
		{"short", "TestLong", false},
		{"short", "TestTable", false},
	} {
		if err := run([]string{"testdata/" + c.run, c.name}); (err == nil) != c.passes {
			t.Errorf("%s in the %s run: error %v, want it to pass: %t", c.name, c.run, err, c.passes)
		}
	}
}
