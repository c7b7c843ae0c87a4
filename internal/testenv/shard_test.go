package testenv

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const repository = "../.."

// scriptOutput returns the fields of each line that a script in .ci prints.
func scriptOutput(t *testing.T, script, argument string) (lines [][]string) {
	t.Helper()
	NeedPrograms(t, "bash", "awk")
	cmd := exec.CommandContext(t.Context(), path.Join(repository, ".ci", script), argument)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v", script, argument, err)
	}
	for line := range strings.Lines(string(out)) {
		lines = append(lines, strings.Fields(line))
	}
	return lines
}

// declaredTests returns the directory and name of every test, as Go's parser finds them.
func declaredTests(t *testing.T) map[string]bool {
	t.Helper()
	tests := map[string]bool{}
	testName := regexp.MustCompile(`^(Test|Fuzz|Example)`)
	err := fs.WalkDir(os.DirFS(repository), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", ".venv", "bin", "node_modules", "testdata"}, entry.Name()) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path.Join(repository, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && testName.MatchString(f.Name.Name) && f.Name.Name != "TestMain" {
				tests[path.Dir(name)+" "+f.Name.Name] = true
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return tests
}

func TestShardsHaveEveryTestOnce(t *testing.T) {
	left := declaredTests(t)
	for _, shard := range []string{"1/3", "2/3", "3/3"} {
		for _, line := range scriptOutput(t, "shard", shard) {
			for name := range strings.SplitSeq(line[1], "|") {
				test := line[0] + " " + name
				if !left[test] {
					t.Errorf("shard %s has %s, which is no test, or in an earlier shard", shard, test)
				}
				delete(left, test)
			}
		}
	}
	for test := range left {
		t.Errorf("no shard has %s", test)
	}
}

func TestShardsDifferFromTheMeanByAtMostOneTest(t *testing.T) {
	const shards = 16
	var total, longest float64
	sums := map[string]float64{}
	for _, line := range scriptOutput(t, "shards", strconv.Itoa(shards)) {
		seconds, err := strconv.ParseFloat(line[3], 64)
		if err != nil {
			t.Fatal(err)
		}
		sums[line[0]] += seconds
		total += seconds
		longest = max(longest, seconds)
	}
	mean := total / shards
	for i := 1; i <= shards; i++ {
		if sum := sums[strconv.Itoa(i)]; sum < mean-longest || sum > mean+longest {
			t.Errorf("shard %d has %.0f s, want %.0f ± %.0f", i, sum, mean, longest)
		}
	}
}

func TestShardsThatCannotExistAreRefused(t *testing.T) {
	NeedPrograms(t, "bash")
	for _, shard := range []string{"", "3", "0/4", "5/4", "1/0", "-1/4", "08/9", "a/b", "1/2/3", "1/99999999999999999999"} {
		out, err := exec.CommandContext(t.Context(), path.Join(repository, ".ci/shard"), shard).CombinedOutput()
		if err == nil || !strings.HasPrefix(string(out), "SHARD must be i/n") {
			t.Errorf("SHARD=%s: %v: %s", shard, err, out)
		}
	}
}
