package settings

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"kvnet/cmd/internal/usage"
	"kvnet/internal/document"
	"kvnet/internal/spelling"
	"kvnet/internal/textfile"
	"kvnet/model"
)

// maxSettingErrors bounds how many mistakes of a file are reported.
const maxSettingErrors = 8

// applySettingsFile sets the flags that a YAML file names, except for those in given.
func applySettingsFile(f *pflag.FlagSet, file string, given map[string]bool) error {
	text, err := textfile.Read(file)
	if err != nil {
		return usage.Errorf("read the settings: %w", err)
	}
	settings, err := parseSettings(text)
	if err != nil {
		return usage.Errorf("read the settings of %s: %w", file, err)
	}
	var errs []error
	for _, s := range settings {
		if err := apply(f, s, given); err != nil && len(errs) < maxSettingErrors {
			errs = append(errs, usage.Errorf("%s: %w", file, err))
		}
	}
	return errors.Join(errs...)
}

func apply(f *pflag.FlagSet, s document.Field, given map[string]bool) error {
	fl := f.Lookup(s.Name)
	if fl == nil || s.Name == "config" || s.Name == "help" {
		var names []string
		f.VisitAll(func(fl *pflag.Flag) { names = append(names, fl.Name) })
		names = slices.DeleteFunc(names, func(name string) bool { return name == "config" || name == "help" })
		return document.Errorf(s.Line, "there is no setting %q%s", model.Shown(s.Name), spelling.Hint(s.Name, slices.Values(names)))
	}
	texts, err := settingTexts(fl, s)
	if err != nil {
		return err
	}
	switch _, several := fl.Value.(pflag.SliceValue); {
	case given[s.Name]:
		return nil
	case !several && len(texts) != 1:
		return document.Errorf(s.Line, "%s takes one value, not %d", s.Name, len(texts))
	case len(texts) == 0: // an empty list replaces the default
		texts = []string{""}
	}
	for _, text := range texts {
		if f.Set(s.Name, settingText(fl, text)) != nil {
			return document.Errorf(s.Line, "%s: %s", s.Name, usage.WrongValue(fl, model.Shown(text)))
		}
	}
	return nil
}

// parseSettings reads the settings in all documents of a YAML file. Each value keeps its text.
func parseSettings(file []byte) (settings []document.Field, err error) {
	documents, err := document.Parse(file)
	if err != nil {
		return nil, err
	}
	lines := map[string]int{}
	for _, d := range documents {
		if d.Kind != document.Object {
			return nil, document.Errorf(d.Line, `settings are lines of "name: value", not %s`, d)
		}
		for _, f := range d.Fields {
			if first, twice := lines[f.Name]; twice {
				return nil, document.Errorf(f.Line, "%q is already defined at line %d", model.Shown(f.Name), first)
			}
			lines[f.Name], settings = f.Line, append(settings, f)
		}
	}
	return settings, nil
}

// settingTexts returns a text for each time that the flag would be given.
func settingTexts(fl *pflag.Flag, f document.Field) (texts []string, err error) {
	if isStructure(fl, f.Value) {
		return structureTexts(fl, f)
	}
	values := []*document.Node{f.Value}
	if f.Value.Kind == document.List {
		values = f.Value.Items
	}
	for _, v := range values {
		switch {
		case v.Absent():
			return nil, document.Errorf(f.Line, `%s has no value: remove the line to get the default, or write "" for an empty string; a string that starts with #, & or ! needs quotes`, model.Shown(f.Name))
		case v.Kind != document.Scalar:
			return nil, document.Errorf(f.Line, "%s must be a string, a number or a list of them", model.Shown(f.Name))
		}
		texts = append(texts, v.Text)
	}
	return texts, nil
}

// keywordSettings take one of a few words, in any case.
var keywordSettings = []string{"security-groups", "log-level", "gossip-preset"}

// settingText returns a value of a file or a variable as its flag needs it.
func settingText(fl *pflag.Flag, text string) string {
	if b, ok := document.Bool(text); ok && (fl.Value.Type() == "bool" || fl.Name == "security-groups") {
		return strconv.FormatBool(b)
	}
	switch {
	case !strings.HasPrefix(fl.Value.Type(), "string"): // a limit or a duration may be a number too
		return decimalText(text)
	case fl.Value.Type() == listType: // the flag would read the first line alone
		return strings.ReplaceAll(strings.TrimSpace(text), "\n", ",")
	case slices.Contains(keywordSettings, fl.Name):
		return strings.ToLower(text)
	}
	return text
}

func isInteger(fl *pflag.Flag) bool {
	return slices.Contains([]string{"int", "uint"}, strings.TrimRight(fl.Value.Type(), "0123456789"))
}

// decimalText removes the leading zeros for which pflag would read a number as octal.
func decimalText(text string) string {
	if n, ok := document.Int(text); ok {
		return strconv.FormatInt(n, 10)
	}
	if n, err := strconv.ParseInt(text, 0, 64); err == nil { // 65_536 or 0x100
		return strconv.FormatInt(n, 10)
	}
	return text
}
