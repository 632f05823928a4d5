# The CAs that verify the ACME server's own certificate.
apiVersion: v1
kind: ConfigMap
metadata:
  name: acme-ca
data:
  ca.crt: |
    -----BEGIN CERTIFICATE-----
    MIIBgDCCASegAwIBAgIUEAiYqlBIL2p0kbpCUZgaKJkUBiMwCgYIKoZIzj0EAwIw
    FTETMBEGA1UEAwwKcHJpdmF0ZS1jYTAgFw0yNzAxMDQxNDI4NDJaGA8yMTI2MTIx
    MTE0Mjg0MlowFTETMBEGA1UEAwwKcHJpdmF0ZS1jYTBZMBMGByqGSM49AgEGCCqG
    SM49AwEHA0IABOCz5HlOm03cJ5Qp3qDCYiPhLc/DSCrhqZ+QgGd2y+mPNcrRM/2K
    p6d41GQZ+gmdO3JoBP3nHzccAzNgM57UswKjUzBRMB0GA1UdDgQWBBSHIrjmlwnz
    9vDn8TaWP9CjympSqDAfBgNVHSMEGDAWgBSHIrjmlwnz9vDn8TaWP9CjympSqDAP
    BgNVHRMBAf8EBTADAQH/MAoGCCqGSM49BAMCA0cAMEQCIBUMiVzOaYzDP+ocdfpn
    N4tXvrOG4bxUqleYDO4CwJGwAiAMJszlvk5q+8ZRcwrvHLJwi6kk3/ce+nDdTTd+
    CXHiww==
    -----END CERTIFICATE-----
