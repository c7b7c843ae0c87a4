package store

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"kvnet/cluster/etcd"
	"kvnet/internal/pause"
	"kvnet/internal/pemfiles"
)

// maxMessage bounds a request to an external cluster. The server's own limit is
// usually smaller, and its answer is clearer.
const maxMessage = 16 << 20

// externalEngine is an etcd cluster that others operate. It has no data directory or
// local replica here, and its disks, members and backups are theirs to manage.
type externalEngine struct{ client *clientv3.Client }

func (e externalEngine) Client() *clientv3.Client                  { return e.client }
func (externalEngine) Maintain(context.Context, *sync.WaitGroup)   {}
func (externalEngine) Stop() error                                 { return nil }
func (externalEngine) ClusterID() string                           { return "" }
func (externalEngine) Bind(string, func(Identity) error) error     { return nil }
func (externalEngine) ReadOptions(bool) []clientv3.OpOption        { return nil }
func (externalEngine) AllowStaleReads()                            {}
func (externalEngine) MaxRequest() int                             { return maxMessage }
func (externalEngine) Admit(int, bool) error                       { return nil }
func (externalEngine) Reclaim()                                    {}
func (externalEngine) Usage() etcd.Usage                           { return etcd.Usage{} }
func (externalEngine) Health() (Health, bool)                      { return Health{}, false }
func (externalEngine) Successor(func(string) bool) (uint64, error) { return 0, ErrNotEmbedded }
func (externalEngine) Succeed(context.Context, string, int) error  { return nil }

func (externalEngine) Members(context.Context, ...clientv3.OpOption) ([]Member, error) {
	return nil, ErrNotEmbedded
}

func (externalEngine) Backup(context.Context, io.Writer, func(context.Context) (BackupInfo, error)) (BackupInfo, error) {
	return BackupInfo{}, ErrNotEmbedded
}

// dial makes a client of an external cluster. It doesn't wait for an answer.
func dial(life context.Context, c Config) (*clientv3.Client, error) {
	cfg := clientv3.Config{
		Endpoints:            c.Endpoints,
		Username:             c.Username,
		Password:             c.Password,
		DialTimeout:          c.OpTimeout,
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 5 * time.Second,
		MaxCallSendMsgSize:   maxMessage,
		DialOptions:          []grpc.DialOption{grpc.WithChainUnaryInterceptor(skipLeaderless), grpc.WithChainStreamInterceptor(connectOnce)},
		Context:              life,
		Logger:               etcd.Logger(c.Logger),
	}
	for _, e := range c.Endpoints {
		if strings.HasPrefix(e, "https://") {
			t, err := clientTLS(c)
			if err != nil {
				return nil, err
			}
			cfg.TLS = t
			break
		}
	}
	return clientv3.New(cfg)
}

// leaderlessPause keeps a request from spinning while no member has a leader.
const leaderlessPause = 20 * time.Millisecond

// skipLeaderless repeats a request on the next member if one has no leader, and would hold it until its deadline.
// Such a member refuses the request before it proposes it, so no write is applied twice.
func skipLeaderless(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	ctx = clientv3.WithRequireLeader(ctx)
	for {
		err := invoke(ctx, method, request, response, conn, opts...)
		if !errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader) || !pause.For(ctx, leaderlessPause) {
			return err
		}
	}
}

type connectedKey struct{}

// withoutReconnects makes a watch end with its connection. etcd's client would resume it silently, even on a restored
// cluster whose revisions now stand for other writes.
func withoutReconnects(ctx context.Context) context.Context {
	return context.WithValue(ctx, connectedKey{}, new(atomic.Bool))
}

// connectOnce enforces withoutReconnects.
func connectOnce(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if connected, ok := ctx.Value(connectedKey{}).(*atomic.Bool); ok {
		if connected.Swap(true) {
			return nil, status.Error(codes.Aborted, "the connection to etcd was lost")
		}
		opts = append(opts, grpc.WaitForReady(false))
	}
	return open(ctx, desc, conn, method, opts...)
}

// clientTLS reads the files for https. The own certificate is read again for
// each connection, so that a renewed one counts without a restart.
func clientTLS(c Config) (*tls.Config, error) {
	t := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		var err error
		if t.RootCAs, err = pemfiles.CertPool(c.CAFile); err != nil {
			return nil, fmt.Errorf("read the store's CA certificates: %w", err)
		}
	}
	if c.CertFile != "" || c.KeyFile != "" {
		load := func() (*tls.Certificate, error) {
			cert, err := pemfiles.KeyPair(c.CertFile, c.KeyFile)
			if err != nil {
				return nil, fmt.Errorf("read the certificate for the store: %w", err)
			}
			return &cert, nil
		}
		if _, err := load(); err != nil {
			return nil, err
		}
		t.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return load() }
	}
	return t, nil
}
