package check

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"time"

	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/machine"
)

const (
	renewBefore = 30 * 24 * time.Hour
	littleSpace = 1 << 30
	noSpace     = 128 << 20 // the store refuses writes
)

// Clock checks the clock of a machine, which showed a time between two moments of another one.
func Clock(subject, other string, shown, from, to time.Time) []api.Finding {
	return machine.Clock(subject, other, shown, from, to)
}

// Certificates checks when the certificates in some files of PEM end. It passes over empty names.
func Certificates(subject string, now time.Time, files ...string) []api.Finding {
	var f findings
	const cure = "replace the file with a valid certificate; openssl x509 -noout -dates -in FILE shows its dates"
	for _, file := range files {
		if file == "" {
			continue
		}
		rest, err := os.ReadFile(file)
		if err != nil {
			f.add(problem, "certificate", subject, err.Error(), cure)
		}
		for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
			if block.Type != "CERTIFICATE" {
				continue
			}
			switch c, err := x509.ParseCertificate(block.Bytes); {
			case err != nil:
				f.add(problem, "certificate", subject, fmt.Sprintf("%s: %v", file, err), cure)
			case now.After(c.NotAfter):
				f.add(problem, "certificate", subject, fmt.Sprintf("%s in %s expired on %s", c.Subject, file, c.NotAfter.Format(time.DateOnly)), cure)
			case now.Add(renewBefore).After(c.NotAfter):
				f.add(warning, "certificate", subject, fmt.Sprintf("%s in %s expires on %s", c.Subject, file, c.NotAfter.Format(time.DateOnly)), cure)
			}
		}
	}
	return f.rootCauses()
}

// Disk checks the space that is left for the store in a directory.
func Disk(subject, dir string) []api.Finding {
	var f findings
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		f.add(problem, "disk", subject, fmt.Sprintf("%s: %v", dir, err), "check the disk with the server's --data-dir")
	} else if free := st.Bavail * uint64(st.Bsize); free < littleSpace {
		severity := warning
		if free < noSpace {
			severity = problem
		}
		f.add(severity, "disk", subject, fmt.Sprintf("%d MiB are free in %s", free>>20, dir), fmt.Sprintf("free space on the disk of --data-dir; below %d MiB the store refuses writes", noSpace>>20))
	}
	return f.rootCauses()
}

// Conntrack checks the conntrack table of the kernel whose /proc is given.
func Conntrack(subject string, proc fs.FS) []api.Finding { return machine.Conntrack(subject, proc) }
