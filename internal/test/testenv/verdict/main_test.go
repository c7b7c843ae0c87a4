package main

import (
	"regexp"
	"slices"
	"testing"
)

func TestOnlyTestsThatAlwaysSkipFailTheSuite(t *testing.T) {
	err := run([]string{"skipped", "testdata"})
	if err == nil {
		t.Fatal("the suite passes")
	}
	got := regexp.MustCompile(`Test[\w/]+|needs a \w+`).FindAllString(err.Error(), -1)
	if want := []string{"TestForgotten", "needs a flag", "TestTable/forgotten", "needs a kernel"}; !slices.Equal(got, want) {
		t.Errorf("%v\nwant exactly %q", err, want)
	}
}

func TestASuitePassesOnceEachTestHasRunInItsOwnPackage(t *testing.T) {
	r, err := readResults("testdata")
	if err != nil {
		t.Fatal(err)
	}
	passIn := func(pkg string) error {
		r.add(event{testID: testID{pkg, "TestForgotten"}, Action: "pass"})
		r.add(event{testID: testID{pkg, "TestTable/forgotten"}, Action: "pass"})
		return r.checkSkipped()
	}
	if passIn("kvnet/other") == nil {
		t.Error("the tests of another package count")
	}
	if err := passIn("kvnet/internal/test/testenv/verdict/testdata/sample"); err != nil {
		t.Error(err)
	}
}

func TestASuiteWithoutResultsFails(t *testing.T) {
	if run([]string{"skipped", t.TempDir()}) == nil {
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
		if err := run([]string{"passed", "testdata/" + c.run, c.name}); (err == nil) != c.passes {
			t.Errorf("%s in the %s run: error %v, want it to pass: %t", c.name, c.run, err, c.passes)
		}
	}
}
