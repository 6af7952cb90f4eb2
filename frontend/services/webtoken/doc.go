// Package webtoken checks the tokens that Kubernetes gives to pods, and services such as GitHub Actions and GitLab to
// their jobs. Programs exchange them for sessions of roles.
//
// [Issuers.Verify] looks at everything that needs no key first, and at the signature last. So a stranger's token costs
// little. Each issuer's public keys come from a file, or over HTTPS. They are fetched again for a key that is not
// known, but seldom, because anybody can invent the name of a key.
//
//	token.go    what a token says, and whether that is valid
//	keys.go     when the keys of an issuer are read again
//	source.go   where they come from
//	login.go    people who log in at an issuer
package webtoken
