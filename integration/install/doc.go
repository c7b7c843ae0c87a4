// Package install tests make install and the packages. Each test installs into an overlay of /usr, /etc
// and /var in a mount namespace of its own, and runs the commands of the documentation there.
package install
