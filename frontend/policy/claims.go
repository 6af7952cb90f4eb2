package policy

import (
	"fmt"
	"slices"
	"strings"
)

// A condition on a misspelt claim never matches. Issuers add claims, so such a condition is not refused.

var (
	// standardClaims are those of JWT, and AWS's oaud. Issuers for people also have loginClaims.
	standardClaims = strings.Fields("sub aud oaud iss exp iat nbf jti")
	loginClaims    = strings.Fields("acr amr azp email email_verified groups name preferred_username")
	// claimsOf has the patterns of the further claims of public issuers, by host.
	claimsOf = map[string][]string{
		"token.actions.githubusercontent.com": strings.Fields(`
			actor actor_id base_ref check_run_id enterprise enterprise_id environment
			environment_node_id event_name head_ref issuer_scope job_workflow_ref job_workflow_sha ref ref_protected
			ref_type repo_property_* repository repository_id repository_owner repository_owner_id
			repository_visibility run_attempt run_id run_number runner_environment sha workflow workflow_ref
			workflow_sha`),
		"gitlab.com": strings.Fields(`ci_config_ref_uri ci_config_sha deployment_tier environment environment_action
			environment_protected groups_direct job_id job_namespace_id job_namespace_path job_project_id
			job_project_path job_source namespace_id namespace_path pipeline_id pipeline_source project_id
			project_path project_visibility ref ref_path ref_protected ref_type runner_environment runner_id sha
			user_access_level user_email user_id user_identities user_login`),
	}
)

// unknownClaim describes the first condition of a trust policy on a claim that tokens probably lack, or returns nil.
func (p *Policy) unknownClaim() error {
	var issuers []string
	for i := range p.statements {
		for _, q := range p.statements[i].principals {
			if _, name, ok := strings.Cut(q.provider, providerPrefix); ok && p.kind == OfRole {
				issuers = append(issuers, name)
			}
		}
	}
	for i := range p.statements {
		s := &p.statements[i]
		for _, c := range s.conditions {
			for _, issuer := range issuers {
				// A mistake that locks callers out shows itself, and a mistake that lets them in does not.
				silent := c.operator != nil && (s.restricts(c.operator.negated) || s.allow && c.ifExists)
				if claim := ClaimIn(c.key, issuer); claim != "" && isDoubtful(issuer, claim, silent) {
					return fmt.Errorf("statement %d: the tokens of %s are not known to have the claim %q, so check "+
						"its spelling", i+1, issuer, claim)
				}
			}
		}
	}
	return nil
}

// isDoubtful reports whether a claim deserves a warning. Any claim of a private issuer may exist, so it gets a warning
// only if a mistake would be silent.
func isDoubtful(issuer, claim string, silent bool) bool {
	host, _, _ := strings.Cut(strings.ToLower(issuer), "/")
	further, isPublic := claimsOf[host]
	if !isPublic {
		return silent && !slices.Contains(standardClaims, claim) && !slices.Contains(loginClaims, claim)
	}
	return !slices.Contains(standardClaims, claim) &&
		!matchesOne(further, func(pattern string) bool { return literal(pattern).match(claim) })
}
