// Package gate decides which REST requests are admitted, and logs the writes among them. It has the
// accounts, the login rate limiter, the origin check and the memory limits for request and response
// bodies. It knows neither routes nor gin.
package gate
