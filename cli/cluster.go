package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

const (
	// shortTimeout limits requests that a healthy server answers at once.
	shortTimeout  = 10 * time.Second
	removeTimeout = 30 * time.Second
)

// clientWithin returns the session's client with another request timeout.
func (s Session) clientWithin(timeout time.Duration) client.Client {
	s.Client.Timeout = timeout
	return s.Client
}

// RaiseEpoch raises the epoch of the cluster and prints the new one.
func (s Session) RaiseEpoch(ctx context.Context) error {
	epoch, err := s.clientWithin(shortTimeout).RaiseEpoch(ctx)
	if err != nil {
		return fmt.Errorf("raise the epoch: %w", err)
	}
	return s.printf("The epoch is now %d. The leader is reclaiming the switches.\n", epoch)
}

// Members prints the servers of the cluster with their roles.
func (s Session) Members(ctx context.Context) error {
	list, err := client.Members.List(ctx, s.clientWithin(shortTimeout))
	if err != nil {
		return fmt.Errorf("list the members: %w", err)
	}
	return showMembers(s.Out, list)
}

// showMembers prints the members, with a dash for what is not known of one.
func showMembers(out io.Writer, members []api.Member) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "NAME\tADDRESS\tSTATE\tROLE\tTERM\tLAG\tSWITCHES\tVERSION")
	for _, m := range members {
		role := "follower"
		switch {
		case m.Leader:
			role = "leader"
		case !m.Voter:
			role = "no vote"
		case m.State != "alive":
			role = "-"
		}
		fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, cmp.Or(m.Address, "-"), m.State, role,
			known(m.Term), known(m.Lag), known(m.Switches), cmp.Or(m.Version, "-"))
	}
	return w.Flush()
}

func known[T any](v *T) string { return cmp.Or(text(v), "-") }

// RemoveMember removes a server from the cluster.
func (s Session) RemoveMember(ctx context.Context, name string) error {
	if err := s.clientWithin(removeTimeout).RemoveMember(ctx, name); err != nil {
		return fmt.Errorf("remove the member %q: %w", name, err)
	}
	return s.printf("%s was removed from the cluster.\n", name)
}

// Backup writes a backup of the store to a new file, or to s.Out if file is "-".
func (s Session) Backup(ctx context.Context, file string) error {
	if file == "-" {
		if _, err := s.Client.Backup(ctx, s.Out); err != nil {
			return fmt.Errorf("back up: %w", err)
		}
		return nil
	}
	var size int64
	if err := createFile(file, func(w io.Writer) (err error) {
		size, err = s.Client.Backup(ctx, w)
		return err
	}); err != nil {
		return fmt.Errorf("back up to %s: %w", file, err)
	}
	return s.printf("Wrote %s (%d bytes).\n", file, size)
}
