package rest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"syscall"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// discard is a ResponseWriter that keeps nothing.
type discard struct{ h http.Header }

func (d *discard) Header() http.Header         { return d.h }
func (d *discard) Write(b []byte) (int, error) { return len(b), nil }
func (d *discard) WriteHeader(int)             {}

// BenchmarkGet measures the handler alone: one network, and lists, beside a
// route of gin that does nothing but answer a fixed JSON.
func BenchmarkGet(b *testing.B) {
	gin.SetMode(gin.ReleaseMode)
	trivial := gin.New()
	trivial.GET("/x", func(c *gin.Context) { c.JSON(http.StatusOK, gin.H{"a": 1}) })
	b.Run("trivial", func(b *testing.B) { benchmark(b, trivial, "/x") })
	for _, n := range []int{1, 10, 1000} {
		s := newBareServer(b, &faultyStore{})
		var objects []model.Object
		for i := range n {
			e, err := api.Decode[api.Network]([]byte(networkBody(fmt.Sprint("n", i))))
			if err != nil {
				b.Fatal(err)
			}
			objects = append(objects, e.Apply(nil))
		}
		if err := s.db.Replace(2, objects); err != nil {
			b.Fatal(err)
		}
		if n == 1 {
			b.Run("one", func(b *testing.B) { benchmark(b, s.handler, networksPath+"/n0") })
			continue
		}
		b.Run(fmt.Sprint("list-", n), func(b *testing.B) { benchmark(b, s.handler, networksPath) })
	}
}

func benchmark(b *testing.B, h http.Handler, path string) {
	b.ReportAllocs()
	for b.Loop() {
		r := httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil)
		r.Header.Set("Authorization", adminAuth)
		h.ServeHTTP(&discard{http.Header{}}, r)
	}
}

// BenchmarkDecode measures reading and validating a network.
func BenchmarkDecode(b *testing.B) {
	body := []byte(networkBody("n"))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := api.Decode[api.Network](body); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkListAfterAWrite lists 50,000 ports, of which one has just changed.
func BenchmarkListAfterAWrite(b *testing.B) {
	s := newBareServer(b, &faultyStore{})
	port := func(i int) model.Object {
		return &model.Port{
			VMName: fmt.Sprint("vm", i), NetworkID: "n", MAC: model.MAC{2, byte(i >> 8), byte(i)},
			IP: netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), DeviceID: "of:0000000000000001", SecurityGroups: []string{"web"},
		}
	}
	var ports []model.Object
	for i := range 50_000 {
		ports = append(ports, port(i))
	}
	if err := s.db.Replace(2, ports); err != nil {
		b.Fatal(err)
	}
	benchmark(b, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := s.db.Apply(s.db.Snapshot().Revision()+1, []state.Event{{Kind: model.KindPort, Key: port(0).Key(), Object: port(0)}}); err != nil {
			b.Fatal(err)
		}
		s.handler.ServeHTTP(w, r)
	}), path.Dir(networksPath)+"/port")
}

// BenchmarkWriteAmongPorts gives a port another address, through REST and the real store. Among 10,000 ports of its network,
// that should take at most 1.5 times the CPU time that it takes among 1,000.
func BenchmarkWriteAmongPorts(b *testing.B) {
	const batch = 20
	address := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(1 + i>>8), byte(i)}) }
	for _, ports := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(ports), func(b *testing.B) {
			l := newLab(b)
			l.must(201, "POST", networksPath, body(subnet("n", "10.0.0", `"type":"VXLAN","segmentId":"1"`), `"cidr":"10.0.0.0/16"`))
			for first := 0; first < ports; first += batch {
				var writes []store.Write
				for i := first; i < first+batch; i++ {
					port := &model.Port{MAC: model.MAC{2, 0, 0, 1, byte(i >> 8), byte(i)}, VMName: fmt.Sprint("vm", i), NetworkID: "n", IP: address(i)}
					writes = append(writes, store.Write{New: port})
				}
				if _, err := l.store.Put(b.Context(), writes); err != nil {
					b.Fatal(err)
				}
			}
			port := func(i int) string {
				return body(`"vmName":"a","networkId":"n","macAddress":"02:00:00:00:00:01"`, fmt.Sprintf(`"ipAddress":"%s"`, address(ports+i%100)))
			}
			l.must(201, "POST", collectionOf(portA), port(0))
			began := cpuTime(b)
			for i := 1; b.Loop(); i++ {
				l.must(200, "PUT", networkingPath+portA, port(i))
			}
			b.ReportMetric(float64(cpuTime(b)-began)/float64(b.N), "cpu-ns/op")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
