# The targets that people and CI use. "make" alone lists them.

STATICCHECK := go run honnef.co/go/tools/cmd/staticcheck@v0.8.2
ACTIONLINT := go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
# The tool is of the same version as the package in go.mod. It does not become a dependency of ours.
FAILPOINT_CTL = go run github.com/pingcap/failpoint/failpoint-ctl@$$(go list -m -f '{{.Version}}' github.com/pingcap/failpoint)
RACED := ./node/... ./backend/... ./metadata/... ./frontend/...
# TIMEOUT bounds the tests of one package. It ends tests that hang, and must not end those of a slow or busy machine.
TIMEOUT := 40m

# RELEASED has the commits of all releases. "make compare" measures this version against the last one, or AGAINST.
RELEASED := $(shell awk '/^[0-9a-f]/ { print substr($$1, 1, 8) }' sim/scenario/released.txt)
AGAINST ?= $(lastword $(RELEASED))

# Without cgo the program is static: it runs on any Linux, also in an image from scratch. Only the race detector needs cgo.
export CGO_ENABLED = 0
race: export CGO_ENABLED = 1
chaos-build: export CGO_ENABLED = $(if $(RACE),1,0)

# All targets, the scripts in .ci and package sim/bugs compile with the same flags, so that they share Go's build cache.
# Tables for debuggers take a sixth of the compile time, and stack traces and profiles do not need them. DEBUG=1 keeps
# them. The user's own GOFLAGS come last, and so take precedence.
SHARED_FLAGS := $(if $(filter 1,$(DEBUG)),,-trimpath -gcflags=all=-dwarf=false)
# This only makes the compiler faster. GOFLAGS cannot express a path with quotes.
TOOLEXEC := $(if $(findstring ',$(CURDIR))$(findstring ",$(CURDIR)),,"-toolexec='$(CURDIR)/.ci/toolexec'")
export GOFLAGS := $(SHARED_FLAGS) $(TOOLEXEC) $(shell GOTOOLCHAIN=local go env GOFLAGS 2>/dev/null)
GO_BUILD := go build $(if $(SHARED_FLAGS),-ldflags=-w)
# Code that is only checked and never run needs no optimization, which is more than half of the compiler's work.
UNOPTIMIZED := -N -l -dwarf=false

.DEFAULT_GOAL := help
.PHONY: help goflags durations build run quick test test-all shortened fmt lint wasm mac race old-client failpoints check bench compare footprint growth sim-build sim bugs reach choices review reference docs tour bench-sim chaos-build chaos judge boards integrations consumers install image bin/image/chasqui module release packages release-check lessons playground queues kinds features peers backlogs recovery bin/peers bin/bench bin/sim

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

goflags:
	@printenv GOFLAGS

build: ## build bin/chasqui; DEBUG=1 for a debugger
	@[ -e bin/chasqui ] || echo "The first build takes about 3 minutes on two cores. Later ones take seconds."
	@.ci/progress "building bin/chasqui" $(GO_BUILD) -o bin/chasqui ./cmd/chasqui

run: build ## build, then run the whole system in one process on 127.0.0.1:9324
	bin/chasqui dev

quick: ## run the fast tests, in less than a minute
	@.ci/test quick

# The build comes first, because two go commands at the same time would both compile the product.
test: build ## test every package, and a cluster of processes that loses a host: several minutes the first time, then less
	@TIMEOUT=$(TIMEOUT) .ci/test

test-all: ## run the tests that "make test" skips or shortens: simulations, injected bugs, and clusters with larger failures
	@TIMEOUT=$(TIMEOUT) .ci/test all

# The packages with tests that -short leaves out or shortens, or to which "make test" gives a fixed seed.
shortened:
	@git grep --untracked -lF -e 'testing.Short()' -e 'drill.SkipLong(' -e 'drill.LongBesideOthers(' \
	-e 'nodetest.Browser(' -e 'rapid.Check(' -- '*_test.go' | sed 's|^|chasqui/|; s|/[^/]*$$||' | sort -ru

fmt: ## format all Go files
	gofmt -w .

lint: ## gofmt, go vet, staticcheck, and actionlint for the workflows
	@unformatted=$$(git ls-files -z '*.go' | xargs -0 gofmt -l); if [ -n "$$unformatted" ]; then echo "not formatted (make fmt):"; echo "$$unformatted"; exit 1; fi
	go vet ./...
	cd chaos/peers && go vet .
	$(STATICCHECK) ./...
	$(ACTIONLINT)

wasm: ## build and vet for wasip1, the target on which the simulator runs chasqui
	GOOS=wasip1 GOARCH=wasm go build -gcflags='./...=$(UNOPTIMIZED)' -o /dev/null ./cmd/chasqui
	GOOS=wasip1 GOARCH=wasm go vet -gcflags='./...=$(UNOPTIMIZED)' ./cmd/chasqui ./cmd/chasqui/app ./cmd/chasqui/releases ./cmd/playground

mac: ## build and vet chasqui and its tests for macOS, without running them
	GOOS=darwin GOARCH=arm64 go build -gcflags='all=$(UNOPTIMIZED)' -ldflags=-w -o /dev/null ./cmd/chasqui
	GOOS=darwin GOARCH=arm64 go vet -gcflags='all=$(UNOPTIMIZED)' ./cmd/chasqui/... $(RACED)

race: ## run the tests of the components with the race detector
	go test -race -timeout $(TIMEOUT) $(TESTFLAGS) $$(go list $(RACED) | grep -vx chasqui/backend/queue)
	@# A race needs two goroutines. The state machine starts none, and of its tests only this one does.
	@[ "$$(cat backend/queue/*.go | grep -cE '^\s*go |\.Go\(')" = 1 ] || { echo "backend/queue has a new goroutine" >&2; exit 1; }
	go test -race $(TESTFLAGS) -run TestASnapshotDoesNotChangeWhileItIsWritten ./backend/queue

# PYTHON must have a botocore older than 1.31.81, such as Debian 12's package python3-botocore.
PYTHON ?= /usr/bin/python3
old-client: ## test the API with an AWS SDK for Python that predates the JSON protocol: PYTHON=/usr/bin/python3
	CHASQUI_PYTHON=$(PYTHON) go test -count=1 -run TestBotocore -v ./frontend

failpoints: ## crash processes at the failpoints of the journal, using an instrumented copy of the source
	@set -e; copy=$$(mktemp -d); trap 'rm -rf "$$copy"' EXIT; \
	cp -R go.mod go.sum node "$$copy"; \
	$(FAILPOINT_CTL) enable "$$copy/node/wal" "$$copy/node/replication"; \
	cd "$$copy"; go vet -tags failpoint ./node/wal ./node/replication; \
	go test -tags failpoint -run Failpoint ./node/wal

sim-build: bin/sim ## build the simulator, and the chasqui binary for it, with failpoints; CHECKED=1 for unpatched wazero
	bin/sim build --bug next-version bin/chasqui-next.wasm
	@$(MAKE) --no-print-directory $(RELEASED:%=bin/chasqui-%.wasm)

# Without the programs of other versions, which only seeds and some scenarios need.
bin/sim:
	@.ci/progress "building the simulator" sh -c 'if [ -z "$(CHECKED)" ]; then go run ./sim/wasi/unchecked bin/engine && \
	$(GO_BUILD) -tags unchecked -modfile bin/engine/go.mod -o bin/sim ./cmd/sim; else $(GO_BUILD) -o bin/sim ./cmd/sim; fi'
	@bin/sim build bin/chasqui.wasm

# Seeds mix this version with the last release, and open what releases stored. Each is built as it was.
$(RELEASED:%=bin/chasqui-%.wasm): bin/chasqui-%.wasm:
	bin/sim build --release $* $@ || echo "seeds do without it"

# SEED runs one seed twice and tells its story. FIRST and FOR say where a batch begins and when it starts no more seeds.
FIRST ?= 1
FOR ?= 3m
# SMALL and STORMS are percentages of the seeds. If only one is given, the other seeds are large.
MIX = $(if $(SMALL)$(STORMS),--small $(or $(SMALL),0) --storms $(or $(STORMS),0),--mixed)
sim: bin/sim ## simulate a batch of seeds, or one: make sim SEED=7; SMALL=100 or STORMS=100 for one size; DETAILS=1 for tables
	@bin/sim --versions-from . $(if $(SEED),replay --seed $(SEED),\
		run --quick-start --first $(FIRST) --for $(FOR) $(MIX) $(if $(filter 1,$(DETAILS)),--details))

# CPU bounds the processor time that is spent on each bug.
CPU ?= 10m
bugs: sim-build ## inject known bugs, and check that the simulator catches them: BUGS="name ..." for some
	bin/sim bugs --cpu $(CPU) $(BUGS)

SEEDS ?= 50
reach: sim-build ## measure the code coverage of random seeds, and write bin/reach/index.html: SEEDS=300; ADD=1 FIRST=301 adds more
	bin/sim reach --first $(FIRST) --seeds $(SEEDS) $(if $(ADD),--add)

choices: bin/sim ## measure the choices of docs/design-interview.md in the simulator: ONLY="backend order" for some
	bin/sim choices $(ONLY)
	@[ -n "$(ONLY)" ] || go test -run - -bench 'DecodeSend|Verify/kept|Decide|Seal|Bill|Handshake' \
		./frontend/protocol ./frontend/auth ./frontend/policy ./frontend/encryption ./frontend/bills ./frontend/tlsproxy

review: bin/sim ## refresh the answers in docs/design-review.md, and fail if a conclusion no longer holds: ONLY="slow-disk" for some
	bin/sim review --write $(ONLY)

playground: bin/sim ## write bin/playground: a page on which you break a cluster in your browser, and the lessons
	GOOS=wasip1 GOARCH=wasm go build -trimpath -ldflags=-s -o bin/playground.wasm ./cmd/playground
	bin/sim playground bin/playground

lessons: sim-build ## run and record all lessons again, which takes about 25 minutes
	@set -e; for number in $$(bin/sim lesson | grep -o '^[0-9]*'); do bin/sim lesson $$number --record sim/teaching/lessons/recorded; done
	go test ./sim/teaching/lessons -update

reference: ## regenerate docs/reference after a change of a command, a flag, an attribute, a metric, a status code or an API error
	go test -vet=off ./cmd/chasqui/app ./docs -run TestTheReferenceIsCurrent -update
	go test -vet=off -p 1 ./cmd/chasqui/queuefile ./frontend/services/topics -run TestTheReferenceIsCurrent -update # -p 1: they share a page

docs: playground tour ## write bin/docs: all documents, the lessons, the playground and the tour as pages that open without a server
	go run ./cmd/docs bin/docs

tour: bin/sim ## write bin/tour: pages that follow a message through the code, recorded in the simulator
	bin/sim tour bin/tour

bench-sim: sim-build ## measure the speed of the simulator
	bin/sim bench

chaos-build: ## build the chaos suite, and chasqui with failpoints: RACE=1 with the race detector
	go build $(if $(RACE),-race) -o bin/chaos ./cmd/chaos
	@set -e; copy=$$(mktemp -d); trap 'rm -rf "$$copy"' EXIT; \
	cp -R go.mod go.sum backend cmd frontend metadata node "$$copy"; rm -rf "$$copy/cmd/bench" "$$copy/cmd/chaos" "$$copy/cmd/judge" "$$copy/cmd/sim"; \
	$(FAILPOINT_CTL) enable "$$copy/node/wal" "$$copy/node/replication"; \
	out=$$(pwd)/bin/chasqui-chaos; cd "$$copy"; go build $(if $(RACE),-race) -buildvcs=false -tags failpoint -o "$$out" ./cmd/chasqui

# SEED is drawn if it is left out; DURATION is how long faults go on; ONLY=KIND,... allows only those kinds.
DURATION ?= 3m
chaos: chaos-build ## inject faults into a cluster of real processes: make chaos SEED=7 DURATION=30m RACE=1 ONLY=cut,kill
	bin/chaos --duration $(DURATION) $(if $(SEED),--seed $(SEED)) $(if $(ONLY),--only $(ONLY))

judge: ## build bin/judge, which tests any service that implements the SQS API: bin/judge --url http://127.0.0.1:8080
	go build -o bin/judge ./cmd/judge

boards: build ## run the query of every panel in deploy/grafana against a real Prometheus that scrapes a cluster under load
	CHASQUI_BINARY=$(CURDIR)/bin/chasqui go test -count=1 -run TestPanelsHaveAnswers -v ./deploy

integrations: build judge bin/.npm/node_modules/fauxqs ## run Terraform, Celery and other tools against a cluster, as docs/integrations.md shows: PYTHON=python3
	CHASQUI_BINARY=$(CURDIR)/bin/chasqui CHASQUI_PYTHON=$(PYTHON) go test -timeout $(TIMEOUT) -count=1 -run TestIntegrations -v ./deploy/integrations

consumers: build ## let "chasqui exam" find the mistakes of the consumers in examples/broken: FOR=10m ONLY="charge race"
	go run ./examples/broken --for $(or $(FOR),10m) $(ONLY)

PREFIX ?= /usr/local
install: ## install the binary, its man page and shell completion under /usr/local: PREFIX=$HOME/.local DESTDIR=
	@# "sudo make install" after "make build" needs no Go.
	@[ -z "$$(find go.mod backend cmd frontend metadata node -newer bin/chasqui 2>&1)" ] || $(MAKE) --no-print-directory build
	deploy/install bin/chasqui "$(DESTDIR)$(PREFIX)"

image: bin/image/chasqui ## build the image and its -compat tag for this machine: ENGINE=podman IMAGE=chasqui COMPAT_BASE=IMAGE
	@deploy/image bin/image/chasqui "$$(go env GOHOSTARCH)"

# Containers run Linux, also on a Mac.
bin/image/chasqui:
	@GOOS=linux GOARCH=$$(go env GOHOSTARCH) .ci/progress "building $@" $(GO_BUILD) -o $@ ./cmd/chasqui

module: ## create a tag from which "go install" works: MODULE=example.org/you/chasqui VERSION=v0.1.0
	@deploy/module "$(MODULE)" "$(VERSION)"

release: build ## build the binaries, packages, images and the chart in dist, with checksums: ARCHITECTURES="amd64 arm64"
	deploy/release $(or $(ARCHITECTURES),amd64 arm64)

packages: build ## build packages of bin/chasqui for this machine, and test them in a fresh Debian system (Linux, root)
	DPKG_DEB_COMPRESSOR_TYPE=gzip DPKG_DEB_COMPRESSOR_LEVEL=1 deploy/release
	deploy/try-install
	deploy/try

# The tests of the chart are a module of their own, which needs Helm and many packages of Kubernetes.
release-check: packages docs ## also test a release from a tag, arm64, the documents, and the templates of the chart
	deploy/try-release
	cd deploy/kubernetes && go vet . && go test -count=1 .

check: lint wasm race failpoints test test-all ## everything that must pass, with the race detector

bin/bench:
	go build -o bin/bench ./cmd/bench

# measure runs a program of package bench, with a usual number of rounds. STEADY=10m is how long steady loads last, and
# ROUND_TRIP=5ms delays the packets between hosts.
measure = $(if $(ROUND_TRIP),unshare -rn) $(1) --rounds $(or $(ROUNDS),$(2)) --only "$(ONLY)" \
	$(if $(STEADY),--steady $(STEADY)) $(if $(ROUND_TRIP),--round-trip $(ROUND_TRIP))

bench: build bin/bench ## benchmark the usual deployment, three machines of "chasqui serve": ROUNDS=3 ONLY="one by one"
	$(call measure,bin/bench,3)

compare: build bin/bench ## benchmark this version and another version alternately: make compare AGAINST=COMMIT ROUNDS=5 ONLY="one by one"
	@set -e; commit=$$(git rev-parse --short=8 "$(AGAINST)^{commit}"); old=bin/chasqui-$$commit; \
	if [ ! -e $$old ]; then source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; git archive $$commit | tar -x -C "$$source"; \
	out=$$(pwd)/$$old; (cd "$$source" && go build -buildvcs=false -o "$$out" ./cmd/chasqui); fi; \
	$(call measure,bin/bench --costs bin/chasqui $$old,5); \
	$(if $(ONLY),,bin/bench footprint bin/chasqui $$old)

footprint: build bin/bench ## check memory use, disk writes and restart times with default settings: ONLY=idle LARGE=1 CGROUP=/sys/fs/cgroup
	bin/bench footprint --only "$(ONLY)" $(if $(LARGE),--large) $(if $(CGROUP),--cgroup $(CGROUP))

durations: ## measure the first build, the tests, make sim and the gate, here and at a release: AGAINST=COMMIT ONLY="build test"
	.ci/durations "$(AGAINST)" $(ONLY)

# FAUXQS is an emulator of SQS.
FAUXQS := fauxqs@2.8.0
bin/.npm/node_modules/fauxqs:
	npm install --silent --prefix bin/.npm $(FAUXQS) || echo "$(FAUXQS) cannot be installed here"

bin/peers:
	cd chaos/peers && go build -o ../../bin/peers . && go build -o ../../bin/nats-server github.com/nats-io/nats-server/v2

# RabbitMQ is measured where Debian's package rabbitmq-server is installed, or where RABBITMQ is the path of
# another rabbitmq-server.
PEERS_PROGRAM = bin/peers $(if $(RABBITMQ),--rabbitmq $(RABBITMQ))
peers: build bin/peers bin/.npm/node_modules/fauxqs ## benchmark this version and other message queues alternately: ROUNDS=3 ONLY="one by one"
	$(call measure,$(PEERS_PROGRAM),3)

backlogs: build $(if $(PEERS),bin/peers,bin/bench) ## check backlogs of all shapes on three hosts: SHAPES=plain,delayed FACTORS=2,20 MEMORY=16 DELAY=90s DEFAULTS=1 PEERS=1
	$(if $(PEERS),$(PEERS_PROGRAM) --backlogs,bin/bench backlogs) $(if $(SHAPES),--shapes $(SHAPES)) $(if $(DEFAULTS),--defaults) \
		$(if $(FACTORS),--factors $(FACTORS)) $(if $(MEMORY),--max-memory $(MEMORY)) $(if $(DELAY),--delay $(DELAY))

recovery: ROUND_TRIP ?= 5ms
recovery: STEADY ?= 10s
recovery: build $(if $(PEERS),bin/peers,bin/bench) ## measure the time until three replicas are in sync again: MEGABYTES=500,5000 ONLY="lost disk" ROUNDS=1 PEERS=1
	$(call measure,$(if $(PEERS),$(PEERS_PROGRAM) --recovery,bin/bench recovery),1) $(if $(MEGABYTES),--megabytes $(MEGABYTES))

queues: build bin/bench ## benchmark a cluster with a million queues, some of them in use: make queues COUNT=100000
	bin/bench queues --count $(or $(COUNT),1000000)

kinds: build bin/bench ## compare queues with and without a leader while hosts are killed
	bin/bench kinds

features: build bin/bench ## compare FIFO queues, topics, pushes, backups and other features with plain queues: ONLY="push|scan"
	bin/bench features --only "$(ONLY)"

growth: build sim-build bin/bench ## measure how throughput scales with the number of backend hosts, and the cost per message
	bin/sim growth
	bin/bench growth
