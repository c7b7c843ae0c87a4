package rest

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
)

// trace is what `kvnet trace` calls.
//
// @ID          trace
// @Summary     Trace the path of a packet
// @Description Follows the first packet of a connection, and its reply, through the desired rules of all switches. Nothing is sent.
// @Tags        diagnosis
// @Produce     json
// @Param       from query string true "the name of a VM, the MAC of a port, an IP address, the word outside, or the word cluster for the client of an ordinary Service" extensions(x-example=app1)
// @Param       to   query string true "an IP address, or the name of a VM, a load balancer, a floating IP or a router, in that order; loadbalancer:NAME, floating-ip:NAME and router:NAME name one kind" extensions(x-example=203.0.113.5)
// @Param       tcp  query integer false "the TCP destination port; without tcp and udp the packet is a ping" minimum(1) maximum(65535)
// @Param       udp  query integer false "the UDP destination port" minimum(1) maximum(65535)
// @Param       sourcePort query integer false "the source port" minimum(1) maximum(65535)
// @Param       ipv6 query boolean false "trace IPv6; implied by an IPv6 address in from or to"
// @Success     200 {object} api.Trace "the paths of the packet and of its reply"
// @Failure     400
// @x-added     true
// @x-rules     true
// @Router      /kvnet/v1/trace [get]
func (s *Server) trace(c *gin.Context) error { return s.answerTrace(c, false) }

// traceLive is what `kvnet trace --live` calls.
//
// @ID          traceLive
// @Summary     Trace a real packet
// @Description Like GET, but with the rules that are installed on the switches. Then injects a real packet on behalf of the sender, and watches for it on each bridge.
// @Tags        diagnosis
// @Produce     json
// @Param       from query string true "the name of a VM, the MAC of a port, an IP address, the word outside, or the word cluster for the client of an ordinary Service" extensions(x-example=app1)
// @Param       to   query string true "an IP address, or the name of a VM, a load balancer, a floating IP or a router, in that order; loadbalancer:NAME, floating-ip:NAME and router:NAME name one kind" extensions(x-example=203.0.113.5)
// @Param       tcp  query integer false "the TCP destination port; without tcp and udp the packet is a ping" minimum(1) maximum(65535)
// @Param       udp  query integer false "the UDP destination port" minimum(1) maximum(65535)
// @Param       sourcePort query integer false "the source port" minimum(1) maximum(65535)
// @Param       ipv6 query boolean false "trace IPv6; implied by an IPv6 address in from or to"
// @Success     200 {object} api.Trace "the paths of the packet and of its reply"
// @Failure     400
// @x-added     true
// @x-rules     true
// @Router      /kvnet/v1/trace [post]
func (s *Server) traceLive(c *gin.Context) error { return s.answerTrace(c, true) }

func (s *Server) answerTrace(c *gin.Context, live bool) error {
	q, err := traceQuery(c)
	if err != nil {
		return err
	}
	q.Live = live
	about(c, q.From, q.To)
	ctx, cancel := context.WithTimeout(c.Request.Context(), diagnoseTimeout)
	defer cancel()
	out, err := s.diagnoser.Trace(ctx, q)
	if _, invalid := errors.AsType[*model.InvalidError](err); invalid {
		return err
	} else if err != nil {
		return unavailable("cannot trace", err)
	}
	return s.answer(c, http.StatusOK, out)
}

func traceQuery(c *gin.Context) (q api.TraceQuery, err error) {
	port := func(name string) uint16 {
		text, given := c.GetQuery(name)
		n, failure := strconv.ParseUint(text, 10, 16)
		if given && (failure != nil || n == 0) {
			err = badRequest("%s: %q is not a port from 1 to 65535", name, model.Shown(text))
		}
		return uint16(n)
	}
	q = api.TraceQuery{From: c.Query("from"), To: c.Query("to"), Protocol: model.ProtocolICMP, SourcePort: port("sourcePort")}
	if text, given := c.GetQuery("ipv6"); given {
		if ipv6, failure := strconv.ParseBool(text); failure != nil {
			err = badRequest("ipv6: %q is not true or false", model.Shown(text))
		} else if ipv6 {
			q.Family = model.IPv6
		}
	}
	switch tcp, udp := port("tcp"), port("udp"); {
	case err != nil:
	case q.From == "" || q.To == "":
		err = badRequest("from and to are required")
	case tcp != 0 && udp != 0:
		err = badRequest("tcp and udp cannot be used together")
	case tcp != 0:
		q.Protocol, q.Port = model.ProtocolTCP, tcp
	case udp != 0:
		q.Protocol, q.Port = model.ProtocolUDP, udp
	case q.SourcePort != 0:
		err = badRequest("sourcePort needs tcp or udp")
	}
	return q, err
}
