package main

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"math/big"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"
)

// What the OIDC test's setup Job would create in Keycloak.
const (
	oidcUser         = "oidcuser"
	oidcPassword     = "oidcpassword"
	oidcClientID     = "oidctest"
	oidcClientSecret = "oidctest-client-secret"
	oidcRedirectURL  = "http://www.example.com/myapp/oauth2/callback"
)

const (
	realmPath     = "/realms/master"
	endpointsPath = realmPath + "/protocol/openid-connect"
	keyID         = "stand-in"
	tokenSeconds  = 300
)

var base64URL = base64.RawURLEncoding.EncodeToString

// oidcProvider has the code flow with PKCE at Keycloak's paths, and Keycloak's login form.
type oidcProvider struct {
	origin string
	key    *rsa.PrivateKey
	// logins maps each unused authorization code to the url.Values of its authentication request.
	logins sync.Map
}

// serveKeycloak serves an oidcProvider, in plaintext and over TLS.
func serveKeycloak() error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	provider := &oidcProvider{origin: "https://" + os.Getenv("KC_HOSTNAME"), key: key}
	http.HandleFunc(realmPath+"/.well-known/openid-configuration", provider.discovery)
	http.HandleFunc(endpointsPath+"/certs", provider.keys)
	http.HandleFunc(endpointsPath+"/auth", provider.login)
	http.HandleFunc(endpointsPath+"/token", provider.token)
	failure := make(chan error)
	go func() { failure <- http.ListenAndServe(":8080", nil) }()
	go func() {
		certificate, key := os.Getenv("KC_HTTPS_CERTIFICATE_FILE"), os.Getenv("KC_HTTPS_CERTIFICATE_KEY_FILE")
		failure <- http.ListenAndServeTLS(":8443", certificate, key, nil)
	}()
	return <-failure
}

func (p *oidcProvider) discovery(w http.ResponseWriter, _ *http.Request) {
	endpoints := p.origin + endpointsPath
	json.NewEncoder(w).Encode(map[string]string{
		"issuer":                 p.origin + realmPath,
		"authorization_endpoint": endpoints + "/auth",
		"token_endpoint":         endpoints + "/token",
		"end_session_endpoint":   endpoints + "/logout",
		"jwks_uri":               endpoints + "/certs",
	})
}

func (p *oidcProvider) keys(w http.ResponseWriter, _ *http.Request) {
	modulus, exponent := base64URL(p.key.N.Bytes()), base64URL(big.NewInt(int64(p.key.E)).Bytes())
	key := map[string]string{"kty": "RSA", "alg": "RS256", "kid": keyID, "n": modulus, "e": exponent}
	json.NewEncoder(w).Encode(map[string]any{"keys": []any{key}})
}

// login shows the form until it is submitted with the right password, and then redirects with a code.
func (p *oidcProvider) login(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	if query.Get("client_id") != oidcClientID || query.Get("redirect_uri") != oidcRedirectURL {
		http.Error(w, "unknown client or redirect URI", http.StatusBadRequest)
		return
	}
	if r.PostFormValue("username") != oidcUser || r.PostFormValue("password") != oidcPassword {
		action := html.EscapeString("http://" + r.Host + r.URL.RequestURI())
		fmt.Fprintf(w, `<form id="kc-form-login" method="post" action="%s"></form>`, action)
		return
	}
	code := make([]byte, 16)
	rand.Read(code)
	p.logins.Store(base64URL(code), query)
	callback := url.Values{"code": {base64URL(code)}, "state": {query.Get("state")}}
	http.Redirect(w, r, oidcRedirectURL+"?"+callback.Encode(), http.StatusFound)
}

func (p *oidcProvider) token(w http.ResponseWriter, r *http.Request) {
	if id, secret, _ := r.BasicAuth(); id != oidcClientID || secret != oidcClientSecret {
		http.Error(w, `{"error": "invalid_client"}`, http.StatusUnauthorized)
		return
	}
	stored, _ := p.logins.LoadAndDelete(r.PostFormValue("code"))
	login, _ := stored.(url.Values)
	challenge := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
	if login.Get("code_challenge") != base64URL(challenge[:]) {
		http.Error(w, `{"error": "invalid_grant"}`, http.StatusBadRequest)
		return
	}
	token, err := p.sign(map[string]any{
		"iss":   p.origin + realmPath,
		"sub":   oidcUser,
		"aud":   oidcClientID,
		"exp":   time.Now().Unix() + tokenSeconds,
		"nonce": login.Get("nonce"),
	})
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	json.NewEncoder(w).Encode(map[string]any{
		"token_type": "Bearer", "access_token": token, "id_token": token, "expires_in": tokenSeconds,
	})
}

// sign returns a JWT with these claims.
func (p *oidcProvider) sign(claims map[string]any) (string, error) {
	header, _ := json.Marshal(map[string]string{"alg": "RS256", "kid": keyID})
	payload, _ := json.Marshal(claims)
	signed := base64URL(header) + "." + base64URL(payload)
	digest := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(rand.Reader, p.key, crypto.SHA256, digest[:])
	return signed + "." + base64URL(signature), err
}
