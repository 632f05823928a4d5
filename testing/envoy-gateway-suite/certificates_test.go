//go:build e2e

package suite

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"io/fs"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

// A certificate in a manifest is a PEM block in a YAML block scalar, or PEM in a Secret's base64 value.
var (
	pemCertificate = regexp.MustCompile(`(?s)( *)-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----`)
	base64PEM      = regexp.MustCompile(`LS0tLS1CRUdJTiBDRVJU[A-Za-z0-9+/=]+`)
)

// withRenewedCertificates returns a copy of the manifests in which the tests' expired certificates
// are valid again. They keep their names and keys. All others stay as they are, because tests
// compare them byte for byte.
func withRenewedCertificates(t *testing.T, manifests fs.FS) fstest.MapFS {
	paths, err := fs.Glob(manifests, "*/*.yaml")
	if err != nil {
		t.Fatalf("cannot list the manifests: %v", err)
	}
	ca := newRenewalCA(t)
	renewed := fstest.MapFS{}
	for _, path := range paths {
		text, err := fs.ReadFile(manifests, path)
		if err != nil {
			t.Fatalf("cannot read a manifest: %v", err)
		}
		if strings.HasPrefix(path, "testdata/") {
			text = ca.renewManifest(t, text)
		}
		renewed[path] = &fstest.MapFile{Data: text}
	}
	return renewed
}

// renewalCA signs the renewed certificates, because the original CAs' keys are not published.
type renewalCA struct {
	certificate *x509.Certificate
	key         *rsa.PrivateKey
	// renewed maps an expired certificate's DER to its replacement, so that all copies stay equal.
	renewed map[string]*x509.Certificate
}

func newRenewalCA(t *testing.T) *renewalCA {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatalf("cannot generate a key: %v", err)
	}
	ca := &renewalCA{key: key, renewed: map[string]*x509.Certificate{}}
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "renewal CA"},
		NotBefore:             time.Now().Add(-time.Hour),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		PublicKey:             key.Public(),
	}
	ca.certificate = ca.sign(t, template, template)
	return ca
}

// renewManifest replaces the expired certificates of a manifest. Wherever the issuer of an expired
// leaf is trusted, the renewal CA is added.
func (ca *renewalCA) renewManifest(t *testing.T, manifest []byte) []byte {
	var expiredLeaves []*x509.Certificate
	mapCertificates(manifest, func(certificate *x509.Certificate) []*x509.Certificate {
		if isExpiring(certificate) && !isRoot(certificate) {
			expiredLeaves = append(expiredLeaves, certificate)
		}
		return nil
	})
	return mapCertificates(manifest, func(certificate *x509.Certificate) []*x509.Certificate {
		replacement := certificate
		if isExpiring(certificate) {
			replacement = ca.renew(t, certificate)
		}
		isIssuerOf := func(leaf *x509.Certificate) bool { return leaf.CheckSignatureFrom(certificate) == nil }
		switch {
		case slices.ContainsFunc(expiredLeaves, isIssuerOf):
			return []*x509.Certificate{replacement, ca.certificate}
		case replacement != certificate:
			return []*x509.Certificate{replacement}
		}
		return nil
	})
}

func (ca *renewalCA) renew(t *testing.T, expired *x509.Certificate) *x509.Certificate {
	if renewed, ok := ca.renewed[string(expired.Raw)]; ok {
		return renewed
	}
	issuer := ca.certificate
	if isRoot(expired) {
		// A root stays self-issued. Its signature is then wrong, but nobody verifies a trust anchor's.
		issuer = &x509.Certificate{RawSubject: expired.RawSubject, SubjectKeyId: expired.SubjectKeyId}
	}
	ca.renewed[string(expired.Raw)] = ca.sign(t, expired, issuer)
	return ca.renewed[string(expired.Raw)]
}

// sign returns a copy of the template that is valid for a year from now.
func (ca *renewalCA) sign(t *testing.T, template, issuer *x509.Certificate) *x509.Certificate {
	extended := *template
	extended.NotAfter = time.Now().AddDate(1, 0, 0)
	extended.SignatureAlgorithm = x509.SHA256WithRSA
	der, err := x509.CreateCertificate(rand.Reader, &extended, issuer, template.PublicKey, ca.key)
	if err != nil {
		t.Fatalf("cannot sign a certificate for %v: %v", template.Subject, err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatalf("cannot read the certificate for %v: %v", template.Subject, err)
	}
	return certificate
}

// isExpiring reports whether a certificate has expired, or could during the run.
func isExpiring(certificate *x509.Certificate) bool {
	return time.Until(certificate.NotAfter) < 24*time.Hour
}

func isRoot(certificate *x509.Certificate) bool {
	return bytes.Equal(certificate.RawSubject, certificate.RawIssuer)
}

// certificateMapper returns the certificates that replace one, or nil to keep its text.
type certificateMapper func(*x509.Certificate) []*x509.Certificate

func mapCertificates(manifest []byte, mapper certificateMapper) []byte {
	manifest = base64PEM.ReplaceAllFunc(manifest, func(value []byte) []byte {
		decoded, err := base64.StdEncoding.AppendDecode(nil, value)
		if err != nil {
			return value
		}
		return base64.StdEncoding.AppendEncode(nil, mapPEM(decoded, mapper))
	})
	return mapPEM(manifest, mapper)
}

// mapPEM keeps the indentation of each block. Blocks that do not parse are kept: some tests want them.
func mapPEM(text []byte, mapper certificateMapper) []byte {
	return pemCertificate.ReplaceAllFunc(text, func(original []byte) []byte {
		indent := string(pemCertificate.FindSubmatch(original)[1])
		block, _ := pem.Decode([]byte(strings.ReplaceAll("\n"+string(original), "\n"+indent, "\n")))
		if block == nil {
			return original
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return original
		}
		var blocks []byte
		for _, replacement := range mapper(certificate) {
			blocks = append(blocks, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: replacement.Raw})...)
		}
		if blocks == nil {
			return original
		}
		return []byte(indent + strings.ReplaceAll(strings.TrimSpace(string(blocks)), "\n", "\n"+indent))
	})
}
