package kubernetes

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
)

func TestCredentialsOfTheAPIConfigurationGoOverHTTPSOnly(t *testing.T) {
	c := &model.APIConfig{
		Scheme: model.SchemeHTTPS, IPAddress: netip.MustParseAddr("192.0.2.7"), Port: 6443,
		CACertData: new("Y2E="), ClientCertData: new("Y2Vy\ndA=="), ClientKeyData: "a2V5", Token: "t",
	}
	got, err := clientConfig("", c)
	if err != nil {
		t.Fatal(err)
	}
	if got.Host != "https://192.0.2.7:6443" || got.BearerToken != "t" || string(got.CAData) != "ca" || string(got.CertData) != "cert" || string(got.KeyData) != "key" || got.Insecure {
		t.Errorf("%+v", got)
	}
	c.Scheme = model.SchemeHTTP
	if got, err = clientConfig("", c); err != nil || got.Host != "http://192.0.2.7:6443" || got.BearerToken != "" || got.KeyData != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestAnAPIServerIsReachedOverIPv6(t *testing.T) {
	got, err := clientConfig("", &model.APIConfig{Scheme: model.SchemeHTTPS, IPAddress: netip.MustParseAddr("2001:db8::7"), Port: 6443})
	if err != nil || got.Host != "https://[2001:db8::7]:6443" {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestSettingsThatCannotBeUsedSayWhy(t *testing.T) {
	if _, err := clientConfig("", nil); !errors.Is(err, errNoServer) {
		t.Errorf("error %v, want %v", err, errNoServer)
	}
	c := &model.APIConfig{Scheme: model.SchemeHTTPS, ClientKeyData: "-----BEGIN"}
	if _, err := clientConfig("", c); err == nil || !strings.Contains(err.Error(), "clientKeyData") || strings.Contains(err.Error(), "BEGIN") {
		t.Errorf("error %v, want one that names clientKeyData and not its value", err)
	}
}
