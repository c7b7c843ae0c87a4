package flow

import (
	"math"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestEveryMatchMemberHasOneRow(t *testing.T) {
	for member := range reflect.TypeFor[Match]().Fields() {
		if member.Name == "Connection" { // selects rows
			continue
		}
		for i := range 512 {
			rows := 0
			for _, f := range fieldTable {
				if f.at.kind == slotNone || uintptr(f.at.offset) != member.Offset || f.at.register != 0 {
					continue
				}
				m := Match{Connection: i > 255, IPProto: uint8(i)}
				f.at.store(&m, Masked64{1, f.ones()})
				if _, ok := f.get(&m); ok {
					rows++
				}
			}
			if rows != 1 {
				t.Errorf("Match.%s has %d rows in fieldTable (connection %v, protocol %d)", member.Name, rows, i > 255, uint8(i))
				break
			}
		}
	}
}

func TestFieldRowsAreConsistent(t *testing.T) {
	var full Match
	for _, f := range fieldTable {
		switch {
		case fields[f.name] != f || fieldsByOXM[f.oxm] != f:
			t.Errorf("%s: another row has the same name or header", f.name)
		case f.oxm.Len > 8 && !f.wide():
			t.Errorf("%s does not fit Masked64", f.name)
		case f.needs != 0 && propertyNames[f.needs] == "", f.actionNeeds != 0 && propertyNames[f.actionNeeds] == "":
			t.Errorf("%s: the prerequisite has no name", f.name)
		case !f.wide() && f.at.kind != slotNone:
			f.at.store(&full, Masked64{math.MaxUint64, math.MaxUint64})
			if v, _ := f.at.load(&full); v != (Masked64{f.ones(), f.ones()}) || f.rank == 0 {
				t.Errorf("%s has no rank, or a member of another size", f.name)
			}
		}
	}
}

func TestEveryActionAndFieldNameHasARow(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	actionType := regexp.MustCompile(`(?m)^func \(.*?(\w+)\) action\(\)`)
	fieldName := regexp.MustCompile(`\sField += "(\w+)"`)
	var declared, rows []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range actionType.FindAllSubmatch(source, -1) {
			declared = append(declared, string(m[1]))
		}
		for _, m := range fieldName.FindAllSubmatch(source, -1) {
			if fields[Field(m[1])] == nil {
				t.Errorf("field %s has no row in fieldTable", m[1])
			}
		}
	}
	for _, row := range actionRows {
		rows = append(rows, row.typ.Name())
		if len(row.syntax) == 0 || row != rowOf(Meter{}) && (row.encode == nil || row.decode == nil) {
			t.Errorf("the row of %s is incomplete", row.typ)
		}
	}
	slices.Sort(declared)
	slices.Sort(rows)
	if !slices.Equal(declared, rows) {
		t.Errorf("the actions are\n%v\nbut actionTable has\n%v", declared, rows)
	}
}

func TestRulesSurviveEncoding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := drawRule(t, false)
		var m Match
		if err := m.DecodeOXM(r.Match.AppendOXM(nil)); err != nil || m != r.Match {
			t.Fatalf("%s is decoded as %s, %v", r.Match, m, err)
		}
		want := slices.DeleteFunc(r.Actions, func(a Action) bool { return rowOf(a) == rowOf(Meter{}) })
		b, err := AppendActions(nil, want)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := DecodeActions(b); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%v is decoded as %v, %v", want, got, err)
		}
	})
}

func TestValidationAndEncodingDoNotAllocate(t *testing.T) {
	buffer := make([]byte, 0, 1024)
	for _, text := range canonical {
		r, err := ParseRule(text)
		if err != nil {
			t.Fatal(err)
		}
		if n := testing.AllocsPerRun(10, func() {
			err = r.Validate()
			buffer = r.Match.AppendOXM(buffer[:0])
		}); n != 0 || err != nil {
			t.Errorf("%s: %v allocations, %v", text, n, err)
		}
	}
}
