# "make" lists the targets in the order of this file: .ci/help prints the headings (##@) and descriptions (##).
# A recipe that needs more than a few commands is a script in .ci. The compiler's flags are at the end.

.DEFAULT_GOAL := help
.PHONY: help
help:
	@.ci/help

# TIMEOUT bounds the tests of one package. It ends tests that hang, and must not end those of a slow or busy machine.
TIMEOUT := 40m
# RELEASED has the commits of all releases. Benchmarks compare this version with the last one, or with AGAINST.
RELEASED := $(shell awk '/^[0-9a-f]/ { print substr($$1, 1, 8) }' sim/scenario/released.txt)
AGAINST ?= $(lastword $(RELEASED))

##@ Every day
.PHONY: build run quick test lint fmt sim docs

## build bin/chasqui, in about 2 minutes on two cores the first time; DEBUG=1 for a debugger
build:
	@[ -e bin/chasqui ] || echo "The first build takes about 2 minutes on two cores. Later ones take seconds."
	@.ci/progress "building bin/chasqui" $(GO_BUILD) -o bin/chasqui ./cmd/chasqui

## build, then run the whole system in one process on 127.0.0.1:9324
run: build
	bin/chasqui dev

## test the packages with uncommitted changes, the state machines and the API:
## under a minute on two cores after an edit in backend/queue
quick:
	@.ci/test quick

# The build comes first, because two go commands at the same time would both compile the product.
## test every package, and a cluster of processes that loses a host:
## about 7 minutes on two cores the first time
test: build
	@TIMEOUT=$(TIMEOUT) .ci/test

## check formatting, line lengths, comments and compile times; run go vet, staticcheck and actionlint
lint:
	@.ci/lint

## format all Go files
fmt:
	gofmt -w .

# FIRST is the first seed of a batch, and after FOR it starts no more seeds.
FIRST ?= 1
# SMALL and STORMS are percentages of the seeds. If only one is given, the other seeds are large.
MIX = $(if $(SMALL)$(STORMS),--small $(or $(SMALL),0) --storms $(or $(STORMS),0),--mixed)
BATCH = run --quick-start --first $(FIRST) --for $(or $(FOR),3m) $(MIX) $(if $(filter 1,$(DETAILS)),--details)
## simulate a batch of seeds, or replay one: SEED=7
## SMALL=100 or STORMS=100 for one size, DETAILS=1 for tables
sim: bin/sim
	@bin/sim --versions-from . $(if $(SEED),replay --seed $(SEED),$(BATCH))

## write bin/docs: the manual, the lessons, the playground and the tour, which open without a server
docs: playground tour
	go run ./cmd/docs bin/docs

##@ More tests
.PHONY: test-all shortened race failpoints wasm mac chaos chaos-build judge consumers integrations old-client boards

## run the tests that "make test" skips or shortens: simulations, injected bugs, larger failures
test-all:
	@TIMEOUT=$(TIMEOUT) .ci/test all

shortened:
	@.ci/shortened --packages

COMPONENTS := ./node/... ./backend/... ./metadata/... ./frontend/...
# A race needs two goroutines, and only one test of backend/queue starts a second one. race_test.go checks that.
## run the tests of the components with the race detector
race: export CGO_ENABLED = 1
race:
	go test -race -timeout $(TIMEOUT) $(TESTFLAGS) $$(go list $(COMPONENTS) | grep -vx chasqui/backend/queue)
	go test -race $(TESTFLAGS) -run TestASnapshotDoesNotChangeWhileItIsWritten ./backend/queue

## crash processes at the failpoints of the journal
failpoints:
	.ci/with-failpoints go vet -tags failpoint ./node/wal ./node/replication
	.ci/with-failpoints go test -tags failpoint -run Failpoint ./node/wal

## build and vet for wasip1, the target on which the simulator runs chasqui
wasm:
	GOOS=wasip1 GOARCH=wasm go build -gcflags='./...=$(UNOPTIMIZED)' -o /dev/null ./cmd/chasqui
	GOOS=wasip1 GOARCH=wasm go vet -gcflags='./...=$(UNOPTIMIZED)' \
		./cmd/chasqui ./cmd/chasqui/app ./cmd/chasqui/releases ./cmd/playground

## build and vet chasqui and its tests for macOS, without running them
mac:
	GOOS=darwin GOARCH=arm64 go build -gcflags='all=$(UNOPTIMIZED)' -ldflags=-w -o /dev/null ./cmd/chasqui
	GOOS=darwin GOARCH=arm64 go vet -gcflags='all=$(UNOPTIMIZED)' ./cmd/chasqui/... $(COMPONENTS)

# SEED is random if it is left out. DURATION is how long faults are injected, and ONLY allows only some kinds.
DURATION ?= 3m
## inject faults into a cluster of real processes: SEED=7 DURATION=30m RACE=1 ONLY=cut,kill
chaos: chaos-build
	bin/chaos --duration $(DURATION) $(if $(SEED),--seed $(SEED)) $(if $(ONLY),--only $(ONLY))

## build the chaos suite, and chasqui with failpoints: RACE=1 with the race detector
chaos-build: export CGO_ENABLED = $(if $(RACE),1,0)
chaos-build:
	go build $(if $(RACE),-race) -o bin/chaos ./cmd/chaos
	.ci/with-failpoints go build $(if $(RACE),-race) -buildvcs=false -tags failpoint \
		-o "$$PWD/bin/chasqui-chaos" ./cmd/chasqui

## build bin/judge, which tests any implementation of the SQS API
judge:
	go build -o bin/judge ./cmd/judge

## let "chasqui exam" find the mistakes of the consumers in examples/broken:
## FOR=10m ONLY="charge race"
consumers: build
	go run ./examples/broken --for $(or $(FOR),10m) $(ONLY)

PYTHON ?= /usr/bin/python3
## run Terraform, Celery and the other tools of docs/integrations.md against a cluster:
## PYTHON=python3
integrations: build judge bin/.npm/node_modules/fauxqs
	CHASQUI_BINARY=$(CURDIR)/bin/chasqui CHASQUI_PYTHON=$(PYTHON) \
		go test -timeout $(TIMEOUT) -count=1 -run TestIntegrations -v ./deploy/integrations

# PYTHON must have a botocore older than 1.31.81, such as Debian 12's package python3-botocore.
## test the API with an AWS SDK for Python that predates the JSON protocol: PYTHON=/usr/bin/python3
old-client:
	CHASQUI_PYTHON=$(PYTHON) go test -count=1 -run TestBotocore -v ./frontend

## run the query of every panel in deploy/grafana against a Prometheus that scrapes a busy cluster
boards: build
	CHASQUI_BINARY=$(CURDIR)/bin/chasqui go test -count=1 -run TestPanelsHaveAnswers -v ./deploy

# FAUXQS is an emulator of SQS.
FAUXQS := fauxqs@2.8.0
bin/.npm/node_modules/fauxqs:
	npm install --silent --prefix bin/.npm $(FAUXQS) || echo "$(FAUXQS) cannot be installed here"

##@ The simulator
.PHONY: sim-build bin/sim bugs reach

## build the simulator, and all versions of chasqui for it; CHECKED=1 for unpatched wazero
sim-build: bin/sim
	bin/sim build --bug next-version bin/chasqui-next.wasm
	@$(MAKE) --no-print-directory $(RELEASED:%=bin/chasqui-%.wasm)

# Without the binaries of other versions, which only seeds and some scenarios need.
bin/sim:
	@CHECKED=$(CHECKED) .ci/progress "building the simulator" .ci/build-sim $(LINKER_FLAGS)
	@bin/sim build bin/chasqui.wasm

# Seeds mix this version with the last release, and open what releases stored. Each is built as it was.
$(RELEASED:%=bin/chasqui-%.wasm): bin/chasqui-%.wasm:
	bin/sim build --release $* $@ || echo "seeds do without it"

# CPU bounds the CPU time that is spent on each bug.
CPU ?= 10m
## inject known bugs, and check that the simulator catches them: BUGS="name ..." for some
bugs: sim-build
	bin/sim bugs --cpu $(CPU) $(BUGS)

SEEDS ?= 50
## measure the code coverage of random seeds, and write bin/reach/index.html:
## SEEDS=300; ADD=1 FIRST=301 adds more
reach: sim-build
	bin/sim reach --first $(FIRST) --seeds $(SEEDS) $(if $(ADD),--add)

##@ Documentation
.PHONY: reference playground tour lessons choices review

# -p 1, because the two packages write the same page.
## regenerate docs/reference after a change of a command, a flag, an attribute, a metric,
## a status code or an API error
reference:
	go test -vet=off ./cmd/chasqui/app ./docs -run TestTheReferenceIsCurrent -update
	go test -vet=off -p 1 ./cmd/chasqui/queuefile ./frontend/services/topics -run TestTheReferenceIsCurrent -update

## write bin/playground: a page on which you break a cluster in your browser, and the lessons
playground: bin/sim
	GOOS=wasip1 GOARCH=wasm go build -trimpath -ldflags=-s -o bin/playground.wasm ./cmd/playground
	bin/sim playground bin/playground

## write bin/tour: pages that follow a message through the code, recorded in the simulator
tour: bin/sim
	bin/sim tour bin/tour

## run and record all lessons again, which takes about 25 minutes
lessons: sim-build
	.ci/record-lessons

## measure the choices of docs/design-interview.md in the simulator: ONLY="backend order" for some
choices: bin/sim
	bin/sim choices $(ONLY)
	@[ -n "$(ONLY)" ] || go test -run - -bench 'DecodeSend|Verify/kept|Decide|Seal|Bill|Handshake' \
		$(addprefix ./frontend/,protocol auth policy encryption bills tlsproxy)

## refresh the answers in docs/design-review.md, and fail if a conclusion no longer holds:
## ONLY="slow-disk" for some
review: bin/sim
	bin/sim review --write $(ONLY)

##@ Benchmarks
.PHONY: bench compare peers footprint backlogs recovery queues kinds features growth durations bin/bench bin/peers

# $(call measure,COMMAND,ROUNDS) runs a benchmark of package bench. STEADY=10m is how long steady loads last, and
# ROUND_TRIP=5ms delays the packets between hosts.
measure = $(if $(ROUND_TRIP),unshare -rn) $(1) --rounds $(or $(ROUNDS),$(2)) --only "$(ONLY)" \
	$(if $(STEADY),--steady $(STEADY)) $(if $(ROUND_TRIP),--round-trip $(ROUND_TRIP))

## benchmark the usual deployment, three machines of "chasqui serve": ROUNDS=3 ONLY="one by one"
bench: build bin/bench
	$(call measure,bin/bench,3)

OTHER_VERSION = bin/chasqui-$(shell git rev-parse --short=8 "$(AGAINST)^{commit}")
## benchmark this version and another one alternately: AGAINST=COMMIT ROUNDS=5 ONLY="one by one"
compare: build bin/bench
	@.ci/build-commit "$(AGAINST)" $(OTHER_VERSION)
	$(call measure,bin/bench --costs bin/chasqui $(OTHER_VERSION),5)
	$(if $(ONLY),,bin/bench footprint bin/chasqui $(OTHER_VERSION))

# RabbitMQ is measured where Debian's package rabbitmq-server is installed, or where RABBITMQ is the path of
# another rabbitmq-server.
PEERS_PROGRAM = bin/peers $(if $(RABBITMQ),--rabbitmq $(RABBITMQ))
## benchmark this version and other message queues alternately: ROUNDS=3 ONLY="one by one"
peers: build bin/peers bin/.npm/node_modules/fauxqs
	$(call measure,$(PEERS_PROGRAM),3)

## check memory use, disk writes and restart times with default settings:
## ONLY=idle LARGE=1 CGROUP=/sys/fs/cgroup
footprint: build bin/bench
	bin/bench footprint --only "$(ONLY)" $(if $(LARGE),--large) $(if $(CGROUP),--cgroup $(CGROUP))

## check backlogs of all shapes on three hosts:
## SHAPES=plain,delayed FACTORS=2,20 MEMORY=16 DELAY=90s DEFAULTS=1 PEERS=1
backlogs: build $(if $(PEERS),bin/peers,bin/bench)
	$(if $(PEERS),$(PEERS_PROGRAM) --backlogs,bin/bench backlogs) \
		$(if $(SHAPES),--shapes $(SHAPES)) $(if $(DEFAULTS),--defaults) $(if $(FACTORS),--factors $(FACTORS)) \
		$(if $(MEMORY),--max-memory $(MEMORY)) $(if $(DELAY),--delay $(DELAY))

## measure the time until three replicas are in sync again:
## MEGABYTES=500,5000 ONLY="lost disk" ROUNDS=1 PEERS=1
recovery: ROUND_TRIP ?= 5ms
recovery: STEADY ?= 10s
recovery: build $(if $(PEERS),bin/peers,bin/bench)
	$(call measure,$(if $(PEERS),$(PEERS_PROGRAM) --recovery,bin/bench recovery),1) \
		$(if $(MEGABYTES),--megabytes $(MEGABYTES))

## benchmark a cluster with a million queues, some of them in use: COUNT=100000
queues: build bin/bench
	bin/bench queues --count $(or $(COUNT),1000000)

## compare queues with and without a leader while hosts are killed
kinds: build bin/bench
	bin/bench kinds

## compare FIFO queues, topics, pushes, backups and more with plain queues: ONLY="push|scan"
features: build bin/bench
	bin/bench features --only "$(ONLY)"

## measure how throughput scales with the number of backend hosts, and the cost per message
growth: build sim-build bin/bench
	bin/sim growth
	bin/bench growth

## measure the first build, the tests, make sim and the gate, here and at a release:
## AGAINST=COMMIT ONLY="build test"
durations:
	.ci/durations "$(AGAINST)" $(ONLY)

bin/bench:
	go build -o bin/bench ./cmd/bench

bin/peers:
	go -C chaos/peers build -o ../../bin/peers .
	go -C chaos/peers build -o ../../bin/nats-server github.com/nats-io/nats-server/v2

##@ Installation and releases
.PHONY: install image bin/image/chasqui module release packages release-check

PREFIX ?= /usr/local
# The binary is built only if it is out of date, so "sudo make install" after "make build" needs no Go.
## install the binary, its man page and shell completion in /usr/local: PREFIX=$HOME/.local DESTDIR=
install:
	@[ -z "$$(find go.mod backend cmd frontend metadata node -newer bin/chasqui 2>&1)" ] || \
		$(MAKE) --no-print-directory build
	deploy/install bin/chasqui "$(DESTDIR)$(PREFIX)"

## build the image and its -compat tag for this machine: ENGINE=podman IMAGE=chasqui COMPAT_BASE=IMAGE
image: bin/image/chasqui
	@deploy/image bin/image/chasqui "$$(go env GOHOSTARCH)"

# Containers run Linux, also on a Mac.
bin/image/chasqui:
	@GOOS=linux GOARCH=$$(go env GOHOSTARCH) .ci/progress "building $@" $(GO_BUILD) -o $@ ./cmd/chasqui

## create a tag from which "go install" works: MODULE=example.org/you/chasqui VERSION=v0.1.0
module:
	@deploy/module "$(MODULE)" "$(VERSION)"

## build the binaries, packages, images and the chart in dist: ARCHITECTURES="amd64 arm64"
release: build
	deploy/release $(or $(ARCHITECTURES),amd64 arm64)

## build packages of bin/chasqui for this machine, and test them in a fresh Debian (Linux, root)
packages: build
	DPKG_DEB_COMPRESSOR_TYPE=gzip DPKG_DEB_COMPRESSOR_LEVEL=1 deploy/release
	deploy/try-install
	deploy/try

# The tests of the chart are a module of their own, which needs Helm and many packages of Kubernetes.
## also test a release from a tag, arm64, the documents, and the templates of the chart
release-check: packages docs
	deploy/try-release
	cd deploy/kubernetes && go vet . && go test -count=1 .

# The compiler's flags

# Without cgo the binary is static: it runs on any Linux, also in an image from scratch. Only -race needs cgo.
export CGO_ENABLED = 0

# All targets, the scripts in .ci and package sim/bugs compile with the same flags, so that they share Go's build cache.
# DEBUG=1 leaves them out. The user's own GOFLAGS come last, and so take precedence.
SHARED_FLAGS := $(if $(filter 1,$(DEBUG)),,$(shell grep -e '^-' sim/bugs/goflags.txt))
# This only makes the compiler faster. GOFLAGS cannot express a path with quotes.
TOOLEXEC := $(if $(findstring ',$(CURDIR))$(findstring ",$(CURDIR)),,"-toolexec='$(CURDIR)/.ci/toolexec'")
export GOFLAGS := $(SHARED_FLAGS) $(TOOLEXEC) $(shell GOTOOLCHAIN=local go env GOFLAGS 2>/dev/null)
LINKER_FLAGS := $(if $(SHARED_FLAGS),-ldflags=-w)
GO_BUILD := go build $(LINKER_FLAGS)
# Code that is only checked and never run needs no optimization, which is more than half of the compiler's work.
UNOPTIMIZED := -N -l -dwarf=false

.PHONY: goflags
goflags:
	@printenv GOFLAGS
