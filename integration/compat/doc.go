// Package compat tests that data and programs of each release still work.
//
// releases.txt lists the releases. For each, testdata/<version> holds what the
// script record has taken from that release's binary and source:
//
//	backup.gz       a backup with every kind of object and every field that it can store, by cluster/store/seed
//	stored.json     the objects in that backup, and since v0.11.0 its notes and its ownership
//	rest.json       its REST responses for those objects
//	surface.txt.gz  its commands, flags, routes, JSON fields, metrics, CRD fields and chart values
//
// These files are never edited. What is gone on purpose is listed in removed.txt with the
// reason. The tests need neither the git history nor a network.
package compat
