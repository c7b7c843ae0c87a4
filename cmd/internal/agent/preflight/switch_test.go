package preflight

import "testing"

func TestReleasesThatMayLoseMetersAreKnown(t *testing.T) {
	for version, want := range map[string]bool{
		"3.1.0": true, "3.2.6": true, "3.3.6": true, "3.4.4": true, "3.5.2-12.el9fdp": true, "3.6.0": true,
		"3.3.7": false, "3.3.10": false, "3.4.5": false, "3.5.3": false, "3.6.1": false, "3.7.0": false, "4.0.0": false, "": false,
	} {
		if got := meterProbeFix.missingFrom(version); got != want {
			t.Errorf("%q: %t, want %t", version, got, want)
		}
	}
}

func TestReleasesWithTheVulnerableFTPHelperAreKnown(t *testing.T) {
	for version, want := range map[string]bool{
		"3.1.0": true, "3.3.8": true, "3.4.5": true, "3.5.0": true, "3.6.2": true, "3.7.0": true,
		"3.3.9": false, "3.4.6": false, "3.5.4": false, "3.6.3": false, "3.7.1": false, "4.0.0": false,
	} {
		if got := ftpHelperFix.missingFrom(version); got != want {
			t.Errorf("%q: %t, want %t", version, got, want)
		}
	}
}
