package settings

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// This file reads the usual ways to write a value that pflag would refuse or misread.

// rewritingValue passes a text to a flag in the form that the flag expects.
type rewritingValue struct {
	pflag.Value
	rewrite func(string) string
}

func (v rewritingValue) Set(text string) error { return v.Value.Set(v.rewrite(text)) }

// AcceptUsualForms makes the flags of cmd and its subcommands read 06640 as 6640, as files do, and 7d as a duration.
func AcceptUsualForms(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		AcceptUsualForms(sub)
	}
	cmd.Flags().VisitAll(func(fl *pflag.Flag) {
		switch {
		case isInteger(fl):
			fl.Value = rewritingValue{fl.Value, decimalText}
		case fl.Value.Type() == "duration":
			fl.Value = rewritingValue{fl.Value, durationText}
		}
	})
}

var (
	longUnit = regexp.MustCompile(`[0-9.]+[dw]`)
	hoursIn  = map[byte]float64{'d': 24, 'w': 7 * 24}
)

// durationText replaces days and weeks by hours, which time.ParseDuration adds up.
func durationText(text string) string {
	return longUnit.ReplaceAllStringFunc(text, func(part string) string {
		unit := len(part) - 1
		count, err := strconv.ParseFloat(part[:unit], 64)
		if err != nil {
			return part // the flag refuses it
		}
		return strconv.FormatFloat(count*hoursIn[part[unit]], 'f', -1, 64) + "h"
	})
}

// listType is the type of a flag that takes items with commas between them.
const listType = "stringSlice"

// trimLists removes the spaces around the items of lists, and then the empty items.
func trimLists(f *pflag.FlagSet) error {
	var errs []error
	f.Visit(func(fl *pflag.Flag) {
		list, ok := fl.Value.(pflag.SliceValue)
		if !ok || fl.Value.Type() != listType {
			return
		}
		items := []string{}
		for _, item := range list.GetSlice() {
			if trimmed := strings.TrimSpace(item); trimmed != "" {
				items = append(items, trimmed)
			}
		}
		errs = append(errs, list.Replace(items))
	})
	return errors.Join(errs...)
}
