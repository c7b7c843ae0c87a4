package ovsbugs

import "testing"

func TestReleasesThatMayLoseMetersAreKnown(t *testing.T) {
	for version, want := range map[string]bool{
		"3.1.0": true, "3.2.6": true, "3.3.6": true, "3.4.4": true, "3.5.2-12.el9fdp": true, "3.6.0": true,
		"3.3.7": false, "3.3.10": false, "3.4.5": false, "3.5.3": false, "3.6.1": false, "3.7.0": false, "4.0.0": false, "": false,
	} {
		if got := RefusedMeters(version, kernel); got != want {
			t.Errorf("%q: %t, want %t", version, got, want)
		}
	}
}

func TestReleasesWithTheVulnerableFTPHelperAreKnown(t *testing.T) {
	for version, want := range map[string]bool{
		"3.1.0": true, "3.3.8": true, "3.4.5": true, "3.5.0": true, "3.6.2": true, "3.7.0": true,
		"3.3.9": true, "3.4.6": true, "3.5.4": true, "3.6.3": true, "3.7.1": true, "4.0.0": true,
		"3.3.10": false, "3.4.7": false, "3.5.5": false, "3.6.4": false, "3.7.2": false, "4.0.1": false, "4.1.0": false,
	} {
		if got := VulnerableFTPHelper(version, userspace); got != want {
			t.Errorf("%q: %t, want %t", version, got, want)
		}
	}
}

func TestReleasesWithStaleMegaflowsAreKnown(t *testing.T) {
	for version, want := range map[string]bool{"3.0.8": true, "3.1.2": true, "3.1.3": false, "3.2.0": false, "4.0.0": false, "": false} {
		if got := StaleMegaflows(version, userspace); got != want {
			t.Errorf("%q: %t, want %t", version, got, want)
		}
	}
}

func TestReleasesThatLeakFragmentsAreKnown(t *testing.T) {
	for version, want := range map[string]bool{
		"3.1.0": true, "3.1.7": true, "3.2.5": true, "3.3.4": true, "3.4.2": true, "3.5.0": true,
		"3.2.6": false, "3.3.5": false, "3.4.3": false, "3.5.1": false, "3.6.0": false, "4.0.0": false, "": false,
	} {
		if got := LeakedFragments(version, userspace); got != want {
			t.Errorf("%q: %t, want %t", version, got, want)
		}
		if LeakedFragments(version, kernel) {
			t.Errorf("%q is said to leak on the kernel datapath", version)
		}
	}
}
