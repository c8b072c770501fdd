package main

// The container images have no CA certificates, which HTTPS to S3 needs. These roots are used
// only where the system has none.
import _ "golang.org/x/crypto/x509roots/fallback"
