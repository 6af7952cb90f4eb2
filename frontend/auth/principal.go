package auth

// Principal is the sender of a request: a user, a session of a role, the root of an account, or an anonymous sender.
// Only Claim.Verify, Key.Principal and Owner return one that is not anonymous. The zero Principal is anonymous, and may
// do only what everybody may.
type Principal struct {
	account, user, keyID string
	session              *Session // of a role
}

// Owner returns the root of an account without an access key. It stands for a sender who knows a secret that the
// account has given to one of its queues.
func Owner(account string) Principal { return Principal{account: account} }

// Anonymous reports whether the request had no credentials.
func (p Principal) Anonymous() bool { return p.account == "" }

// Account returns the number of the account, or "" if the principal is anonymous.
func (p Principal) Account() string { return p.account }

// User returns the name of the user, or that of the role behind role/. It is "" if the principal is the root of its
// account or anonymous.
func (p Principal) User() string { return p.user }

// Root reports whether the principal is the root of its account.
func (p Principal) Root() bool { return p.account != "" && p.user == "" }

// KeyID returns the id of the access key that signed the request, or "" if the principal is anonymous.
func (p Principal) KeyID() string { return p.keyID }

// ARN returns the Amazon resource name, or "" if the principal is anonymous. It has no region, like all ARNs of
// identities.
func (p Principal) ARN() string {
	switch {
	case p.Anonymous():
		return ""
	case p.Root():
		return "arn:aws:iam::" + p.account + ":root"
	case p.session != nil:
		return "arn:aws:sts::" + p.account + ":assumed-role/" + p.SessionName()
	default:
		return "arn:aws:iam::" + p.account + ":user/" + p.user
	}
}

// String returns the ARN, or "anonymous".
func (p Principal) String() string {
	if p.Anonymous() {
		return "anonymous"
	}
	return p.ARN()
}

// Name returns the principal as operators know it: ACCOUNT/root, ACCOUNT/user/NAME or ACCOUNT/role/NAME.
func (p Principal) Name() string {
	switch {
	case p.Root():
		return p.account + "/root"
	case p.session != nil:
		return p.account + "/role/" + p.Role()
	default:
		return p.account + "/user/" + p.user
	}
}
