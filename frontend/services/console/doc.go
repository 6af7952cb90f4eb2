// Package console is the web console: pages on which operators and customers observe and manage an installation.
//
// A Console is an http.Handler for the paths below /console/. Its pages are the files in the directory files, plain ES
// modules without a build step. Each page shows one resource of the API below /console/api/. The same function returns
// a resource once as JSON, or every second as server-sent events, for as long as the page is open. The console queries
// no host otherwise.
//
// The console has no privileged way to make changes. It executes actions of the SQS API on the same path as any client
// (frontend.Server.Visit), with the same permissions, limits and audit trail.
//
// Reading order: console.go (requests), login.go and link.go (authentication), users.go and permissions.go (what a user
// may see and do), confirmation.go (what a user must confirm), live.go (resources), then a file for each page:
// overview.go with tally.go, queues.go, messages.go with search.go and life.go, trace.go, deadletters.go with
// causes.go, installation.go, activity.go with attempts.go. findings.go, flow.go, queueflow.go and settings.go add to
// the pages of queues and topics. series.go stores the time series for graphs. Package page has the assets that the
// simulator's report shares with these pages.
package console
