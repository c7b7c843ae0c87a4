// Package onos tests the migration from ONOS and the rollback, on switches that hold what a live ONOS had installed.
//
// testdata has the bridges (*.sh) and rules (*.flows) of three hosts under ONOS 3.0.0-SNAPSHOT (dd5172e5), and the file
// that kvnet import --save wrote there.
package onos
