package rest

import (
	"context"
	"errors"
	"maps"
	"math"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/vmname"
	"kvnet/northbound/rest/gate"
)

// Capturer passes the chunks of a capture to emit, until one has an End or emit fails. The error may be a CaptureRefusal.
type Capturer func(ctx context.Context, p *model.Port, q api.CaptureQuery, emit func(api.CaptureChunk) error) error

// CaptureRefusal says what must change before a capture can start.
type CaptureRefusal string

func (r CaptureRefusal) Error() string { return string(r) }

// maxCaptures bounds those of one server. Each node has its own limit.
const maxCaptures = 16

func (s *Server) captureRoutes() []route {
	if s.capturer == nil {
		return nil
	}
	return []route{{method: http.MethodPost, path: ownPath + "/capture", long: true, handle: s.capture}}
}

// capture is a POST so that only admins get it, and so that it is in the audit log.
//
// @ID          capture
// @Summary     Capture the packets of a VM
// @Description Streams what the VM's interface sends and receives as a pcap file, until a limit is reached, the VM migrates or its interface goes. The trailers X-Kvnet-Capture-Packets, -Lost, -End and -Reason then have the fields of a CaptureChunk. With format=jsonl each line is a CaptureChunk instead. The node's agent needs --capture. Use curl -N or kvnet capture instead of this page.
// @Tags        diagnosis
// @Produce     application/vnd.tcpdump.pcap,application/jsonl,application/json
// @Param       vm        query string  true  "the name of a VM, or the MAC or address of a port. Not prefilled, because the examples have no running VM"
// @Param       tcp       query integer false "only TCP from or to this port" minimum(1) maximum(65535)
// @Param       udp       query integer false "only UDP from or to this port" minimum(1) maximum(65535)
// @Param       icmp      query boolean false "only ICMP and ICMPv6"
// @Param       count     query integer false "end after this many packets" minimum(1) maximum(10000000)
// @Param       seconds   query integer false "end after this time" minimum(1) maximum(600) default(60)
// @Param       megabytes query integer false "end before the file exceeds this size" minimum(1) maximum(100) default(100)
// @Param       snaplen   query integer false "the bytes to keep of each packet" minimum(14) maximum(262144) default(262144)
// @Param       format    query string  false "the format of the response" Enums(pcap,jsonl) default(pcap)
// @Success     200 {object} api.CaptureChunk "the pcap file; with format=jsonl, this is one line"
// @Failure     400
// @Failure     409 "the port is not bound, its node has no agent with --capture, or the node or the server runs too many captures"
// @x-added     true
// @Router      /kvnet/v1/capture [post]
func (s *Server) capture(c *gin.Context) error {
	about(c, c.Query("vm"))
	q, err := captureQuery(c)
	if err != nil {
		return err
	}
	db := s.db.Snapshot()
	ip, _ := netip.ParseAddr(q.VM) // invalid for a name
	port, err := vmname.One("vm", q.VM, append(vmname.Ports(db, q.VM), vmname.PortsAt(db, ip.WithZone("").Unmap())...))
	if err != nil {
		return err
	}
	select {
	case s.captures <- struct{}{}:
		defer func() { <-s.captures }()
	default:
		s.metrics.refused.WithLabelValues("captures").Inc()
		return refuse(http.StatusConflict, "this server runs %d captures already, which is the limit", maxCaptures)
	}
	return s.runCapture(c, port, q)
}

func (s *Server) runCapture(c *gin.Context, port *model.Port, q api.CaptureQuery) error {
	// The agent keeps the limits. This server does not rely on that.
	ctx, cancel := context.WithTimeout(c.Request.Context(), q.Duration()+3*api.CaptureTimeout)
	defer cancel()
	out := newCaptureWriter(c, c.Query("format") == captureLines)
	log := s.log.With("user", accountOf(c).Name, "from", c.Request.RemoteAddr, "port", port.Key())
	// stopped is why this server ends the capture.
	var stopped error
	err := s.capturer(ctx, port, q, func(chunk api.CaptureChunk) error {
		if stopped = s.checkCapture(c, out.size+len(chunk.Pcap), q); stopped != nil {
			return stopped
		}
		if !out.started { // the audit log has the request only after its end, which a crash would hide
			log.Info("capture started", "vm", chunk.VM, "node", chunk.Node, "protocol", q.Protocol, "protocolPort", q.Port, "limit", q.Duration())
		}
		stopped = out.write(chunk)
		return stopped
	})
	// A client that has got the last chunk may close before the capturer returns.
	if err != nil && stopped == nil && c.Request.Context().Err() != nil {
		stopped = errors.New("the client has closed the connection")
	}
	if stopped != nil {
		err = stopped
	}
	if !out.started {
		if _, refused := errors.AsType[CaptureRefusal](err); refused {
			return refuse(http.StatusConflict, "%s", err)
		}
		return unavailable("cannot capture", err)
	}
	status := out.finish(err)
	log.Info("capture ended", "vm", status.VM, "packets", status.Packets, "lost", status.Lost, "reason", status.Reason)
	return nil
}

// checkCapture returns an error if a capture must not grow to a size.
func (s *Server) checkCapture(c *gin.Context, size int, q api.CaptureQuery) error {
	switch {
	case s.stopping.Load():
		return errors.New("the server is stopping")
	case size > q.MaxBytes():
		return errors.New("the agent exceeds the size limit")
	case !s.isStillAdmin(c):
		return errors.New("the account is no longer an admin")
	}
	return nil
}

func (s *Server) isStillAdmin(c *gin.Context) bool {
	if !s.auth.Holds(accountOf(c)) {
		return false
	}
	// The password is still right, so a failure only says that the server is busy.
	current, err := s.auth.Request(c.Request)
	return err != nil || current.Role >= gate.RoleAdmin
}

// The values of the parameter format.
const (
	capturePcap  = "pcap"
	captureLines = "jsonl"
)

var captureParameters = []string{"vm", "tcp", "udp", "icmp", "count", "seconds", "megabytes", "snaplen", "format"}

// checkCaptureParameters refuses what would be ignored. Without a filter or a limit, more is captured than was meant.
func checkCaptureParameters(rawQuery string) error {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return badRequest("query: %s", err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(captureParameters, name) {
			return badRequest("%s: there is no such parameter, only %s", model.Shown(name), strings.Join(captureParameters, ", "))
		}
		if n := len(query[name]); n > 1 {
			return badRequest("%s: it is given %d times, and takes one value", name, n)
		}
	}
	return nil
}

func captureQuery(c *gin.Context) (api.CaptureQuery, error) {
	if err := checkCaptureParameters(c.Request.URL.RawQuery); err != nil {
		return api.CaptureQuery{}, err
	}
	icmp, err := asked(c, "icmp")
	number := func(name string, least, most uint64) uint32 {
		text, given := c.GetQuery(name)
		n, failure := strconv.ParseUint(text, 10, 32)
		if given && (failure != nil || n < least || n > most) {
			err = badRequest("%s: %q is not a number from %d to %d", name, model.Shown(text), least, most)
		}
		return uint32(n)
	}
	q := api.CaptureQuery{
		VM:        c.Query("vm"),
		Count:     number("count", 1, api.MaxCaptureCount),
		Seconds:   number("seconds", 1, api.MaxCaptureSeconds),
		Megabytes: number("megabytes", 1, api.MaxCaptureMegabytes),
		Snaplen:   number("snaplen", api.MinSnaplen, api.MaxSnaplen),
	}
	tcp := number("tcp", 1, math.MaxUint16)
	udp := number("udp", 1, math.MaxUint16)
	q.Port = uint16(max(tcp, udp))
	switch format := c.DefaultQuery("format", capturePcap); {
	case err != nil:
	case q.VM == "":
		err = badRequest("vm is required")
	case format != capturePcap && format != captureLines:
		err = badRequest("format: %q is neither %s nor %s", model.Shown(format), capturePcap, captureLines)
	case tcp != 0 && udp != 0 || icmp && q.Port != 0:
		err = badRequest("tcp, udp and icmp cannot be used together")
	case tcp != 0:
		q.Protocol = model.ProtocolTCP
	case udp != 0:
		q.Protocol = model.ProtocolUDP
	case icmp:
		q.Protocol = model.ProtocolICMP
	}
	return q, err
}
