// Package lifecycle decides in which state a machine of "chasqui serve" starts.
//
// [Decide] is a pure function of the flags ([Settings]) and of what the data directory holds ([Directory]). It returns
// a [Plan], or says how the two contradict each other. The server changes no file and uses no token before it has a
// plan. A machine goes through these states, and each start finds it in one of them:
//
//	an empty directory, and --alone                     FoundingAlone -> Alone -> Growing -> Member
//	an empty directory, and the token of the founders   Founding -> Member
//	an empty directory, and an invitation               Joining -> Member
//	a directory with only the keys, and --rejoin        Rejoining -> Member
//	a directory of "chasqui dev", and --adopt-dev       Adopting -> FinishingAdoption -> Alone
//
// A growth that is abandoned leads from Growing back to Alone.
//
// The directory decides, and the flags must agree with it. So the first machine of a cluster starts with either --alone
// or --hosts, before and after the other two have joined (metadata/placement/newcomers.go).
//
// plan.go has the result, settings.go and directory.go the inputs, and decide.go the function. firstmachine.go has the
// rules for a machine that began alone, adoption.go those for a directory of dev, token.go those for --join, and
// roles.go those for tiebreakers and cells.
package lifecycle
