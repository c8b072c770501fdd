# Roundtable. `make help` lists what there is.

GO      ?= go
STATE   := .roundtable
BINARY  := $(STATE)/bin/roundtable
# What the binary reports, with its commit. After the release's tag, the version also counts the commits since.
RELEASE := v$(shell cat cmd/roundtable/VERSION)
VERSION ?= $(shell git describe --tags --abbrev=12 --match '$(RELEASE)' 2>/dev/null || echo '$(RELEASE)')
COMMIT  ?= $(shell git rev-parse HEAD 2>/dev/null)
LDFLAGS := -X main.release=$(VERSION) -X main.commit=$(COMMIT)
# How many packages are tested at once. Many tests wait, so it exceeds the cores of a small machine.
TESTP   ?= 3
# Releases, images and measurements use profile-guided optimization, which compiles every package again.
# The profile is not named default.pgo, because go would then use it for every build.
PROFILE   := cmd/roundtable/release.pgo
OPTIMIZED := $(STATE)/optimized/roundtable
# The tag leaves out gRPC's debug pages, whose templates keep the linker from dropping unused methods.
OPTIMIZE  := -pgo=$(PROFILE) -tags grpcnotrace -trimpath
# `make soak` gives its binary to the targets that it runs.
GIVEN       = $(or $(ROUNDTABLE_BINARY),$(CURDIR)/$(BINARY))
GIVEN_BUILD = $(if $(ROUNDTABLE_BINARY),,build)
# The Go test kit is a module of its own, which ./... does not match.
GO_KIT  := deploy/go/roundtabletest
# `make lint` runs all of vet, so go test need not run a part of it again.
# With TIMES, each run leaves its timings in that folder, for e2e/internal/timing.
TEST     = $(GO) test -vet=off $(if $(TIMES),-debug-actiongraph="$$(mktemp $(TIMES)/XXXXXX)")

# The steps of .ci/run share their build settings, so that each package is compiled once: for the
# tests, the linters, the binary under test and earlier releases. The compiler and linker need a
# third less time without debug information and with rare garbage collection. The tag is that of releases.
# `make build` and `make demo` have the same settings, so that they and `make test` compile for each other.
# So have `make sim` and `make replay`, which compile everything once more with their overlay.
GATE         := build test test-features test-integration test-race lint stress demo sim replay-run
GATE_GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -tags=grpcnotrace -gcflags=all=-dwarf=false '-toolexec=env GOGC=off GOMEMLIMIT=1GiB'
$(GATE): export GOFLAGS := $(GATE_GOFLAGS)
$(GATE): export CGO_ENABLED := 0
# Property tests get the same inputs in every run; `make soak` tries others. The test cache ignores this variable.
$(GATE): export RAPID_SEED := 1

.DEFAULT_GOAL := help
.PHONY: help build build-optimized setup test test-features test-integration test-race stress soak lint race conformance sim model chaos bench pgo fuzz fuzz-short demo compose-demo image release install proto clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# Where "make install" puts things; DESTDIR stands before it all.
PREFIX  ?= /usr/local

build: ## build .roundtable/bin/roundtable
	$(GO) build -ldflags "$(LDFLAGS)" -o $(BINARY) ./cmd/roundtable

build-optimized: ## build .roundtable/optimized/roundtable with profile-guided optimization, as in a release
	CGO_ENABLED=0 $(GO) build $(OPTIMIZE) -ldflags "$(LDFLAGS)" -o $(OPTIMIZED) ./cmd/roundtable

# Each package with tests is in one of three tiers. The slowest start first, so that they do not run alone at the end.
INTEGRATION := $(addprefix e2e/,sim released process terraform clients testkit console manual model iofault lost) replication \
  $(addprefix e2e/,compose destinations backup failover kubernetes alerts)
# A test binary that links gRPC takes seconds to build, so `make test` has only those that CORE_NAMED lists.
CORE          = $(CORE_NAMED) $(filter-out $(CORE_NAMED) $(SLOW) $(INTEGRATION) %:grpc,$(TESTED))
FEATURES      = $(SLOW) $(filter-out $(SLOW) $(CORE) $(INTEGRATION),$(TESTED:%:grpc=%))
CORE_NAMED   := e2e/conformance region/dynamodb/items
# cluster/node, cmd/roundtable and region/process often wait, so busy packages stand between them.
SLOW         := cluster/node region/destination/integration cmd/roundtable region/backup/archiver cmd/internal/migrate region/process \
  storage/engine replication/strong storage/machine cluster/raft/host cluster/raft/wal region/transfer/format region/backup/archive e2e/tidy/formats
# TESTED lists the packages that have tests, with the suffix :grpc if the tests link it. That takes seconds, so the first use stores the result.
TESTED = $(eval TESTED := $(or $(shell $(GO) list -test -f '{{.ImportPath}}{{range .Deps}}{{if eq . "google.golang.org/grpc/status"}}:grpc{{end}}{{end}}' ./... | \
  sed -n 's|^[^ ]*db/roundtable/\([^ ]*\)\.test\(:grpc\)\{0,1\}$$|\1\2|p'),$(error go list found no packages)))$(TESTED)

# e2e/clients/setup.sh installs the AWS CLI and boto3 here if the machine's are missing or old.
test-integration clients-test stress: export PATH := $(CURDIR)/$(STATE)/clients/aws/bin:$(PATH)

# Nodes fill their log files with zeros and sync them, so the feature and integration tests keep their data in memory
# if /dev/shm has 8 GB free and allows programs. `make test`, `make test-race`, the containers and `make soak` use the disk.
SHM = $(shell grep ' /dev/shm ' /proc/mounts 2>/dev/null | grep -q noexec || df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 && $$4 > 8e6 { print "/dev/shm" }')
IN_MEMORY = TMPDIR="$(or $(TMPDIR),$(SHM),/tmp)"

test: ## the quick package tests, conformance and a short simulation; needs only Go
	@echo "== 1/3 download and compile"
	@e2e/harness/retry.sh $(GO) mod download
	@$(GO) build ./cmd/...
	@echo "== 2/3 package tests and conformance"
	@GOGC=400 $(TEST) -p $(TESTP) -timeout 20m $(addprefix ./,$(CORE))
	@echo "== 3/3 a short simulation"
	@SIM_SEEDS=1 $(TEST) -run '^TestSeeds$$' ./e2e/sim

# It does not use -short, with which property tests would run a fifth of their checks.
test-features: ## the other package tests, among them features and recovery on whole regions; needs only Go
	@$(if $(FULL),,$(IN_MEMORY)) GOGC=400 $(TEST) -p $(TESTP) -timeout 20m $(addprefix ./,$(FEATURES))
	@cd $(GO_KIT) && $(TEST) -count 1 .

# Without FULL, slow external tools get a smoke test, some tests are repeated less, and no faults are planted: see harness.SoakOnly.
# GOGC is not set here, because real nodes would inherit it and stop tuning their garbage collector.
test-integration: ## long simulations, real processes, SDKs, a browser and containers; installs what they need: make test-integration [FULL=1] [PACKAGES=e2e/sim]
	@$(MAKE) --no-print-directory -j 3 setup-apt setup-conda build
	@if [ -d e2e/console/node_modules ]; then $(MAKE) --no-print-directory lint-console; fi
	e2e/tidy/scripts.sh
	$(IN_MEMORY) ROUNDTABLE_BINARY=$(CURDIR)/$(BINARY) $(TEST) $(if $(FULL),,-short) -count 1 -p $(TESTP) -timeout 45m $(addprefix ./,$(or $(PACKAGES),$(INTEGRATION)))

# With one thread the detector still sees unsynchronized accesses, but cannot crash: see CONTRIBUTING.md.
# RACE_SKIP repeats crash recovery, which takes minutes under the detector. `make soak` runs those tests.
# Without FULL, the engine runs only its tests with concurrent callers, and the others skip those of RACE_LARGE and RACE_INPUTS.
# The latter take one path with thousands of inputs.
RACE        := cluster/raft/host cluster/vector cluster/raft/wal cluster/transport cluster/raft/group cluster/raft/dispatch replication/link region/protocol/httpserve
RACE_SKIP   := PowerLossAtAnyWrite|FlippedBits.*|HoleBetweenMemtables|DamageTo.*Store
RACE_LARGE  := ManyGroups|ManyGroupsRestartAndHibernate|GroupsBeatTogether|LogIsKeptForAnAbsentPeer|MoveSurvivesZoneLossAtEveryStep
RACE_INPUTS := RepairAtEachPosition|BuffersHaveTheLengthAskedFor|SameAsNetHTTP
RACE_ENGINE := Concurrent|Beside|While|During|Waits|View|Prefetch|VirtualTime
RACE_TEST    = CGO_ENABLED=1 GOMAXPROCS=1 GOGC=400 $(TEST) -race -short -skip '^Test($(RACE_SKIP)$(if $(FULL),,|$(RACE_LARGE)|$(RACE_INPUTS)))$$' -p $(TESTP) -timeout 20m
test-race: ## the most concurrent packages under the race detector: make test-race [FULL=1]
	@$(MAKE) --no-print-directory -j 2 race-engine race-others

.PHONY: race-engine race-others
race-engine:
	$(RACE_TEST) $(if $(FULL),,-run '$(RACE_ENGINE)') ./storage/engine

race-others:
	$(RACE_TEST) $(addprefix ./,$(RACE))

stress: build ## repeat new and changed tests under CPU load: make stress [SINCE=origin/main] [COUNT=5]
	ROUNDTABLE_BINARY=$(CURDIR)/$(BINARY) $(GO) run ./e2e/internal/stress -count $(or $(COUNT),5) \
	  -since '$(or $(SINCE),$(shell git merge-base HEAD '@{upstream}' 2>/dev/null),HEAD)'

soak: build-optimized ## search for failures with new seeds, fuzzing, chaos, disk damage, I/O errors and -race: make soak [DURATION=30m] [ONLY=sim,fuzz] [SEED=1] [FULL=1]
	ROUNDTABLE_BINARY=$(CURDIR)/$(OPTIMIZED) $(GO) run ./e2e/internal/soak -duration $(or $(DURATION),$(if $(FULL),24h,30m)) $(if $(FULL),-full) $(if $(ONLY),-only $(ONLY)) $(if $(SEED),-seed $(SEED))

setup: ## install the clients, servers, Helm, OpenTofu, Chromium and Docker for the integration tests
	@$(MAKE) --no-print-directory -j 2 setup-apt setup-conda

# apt and conda each take a lock, so the scripts that use the same one run in sequence.
.PHONY: setup-apt setup-conda
setup-apt:
	@e2e/compose/setup.sh || { echo "Docker is not available: the container tests cannot run"; [ "$$CI" != true ]; }
	@e2e/clients/setup.sh
	@e2e/alerts/setup.sh
	@e2e/destinations/setup.sh
	@e2e/console/setup.sh
	@e2e/testkit/setup.sh
	@e2e/manual/setup.sh

setup-conda:
	@e2e/kubernetes/setup.sh
	@e2e/backup/setup.sh
	@e2e/terraform/setup.sh

lint: ## vet, staticcheck on new files, and a check of the PGO profile
	$(GO) vet ./...
	$(GO) -C $(GO_KIT) vet .
	$(GO) vet -tags bench,grpcnotrace ./e2e/bench/...
	e2e/tidy/staticcheck.sh
	$(GO) tool preprofile -i $(PROFILE) >/dev/null

.PHONY: lint-console console-test console-screenshot
lint-console: ## tsc and Biome on the web console, and a check of its vendored libraries: make lint-console [FIX=1]
	@e2e/console/setup.sh --lint
	e2e/console/lint.sh $(if $(FIX),--write)

console-test: build ## the web console in Chromium; installs what it needs: make console-test [FILE=items]
	@e2e/console/setup.sh
	ROUNDTABLE_BINARY=$(CURDIR)/$(BINARY) $(TEST) -count 1 -v -run 'TestConsole/$(FILE)' ./e2e/console

console-screenshot: build ## retake the README's screenshot of the web console
	@e2e/console/setup.sh
	ROUNDTABLE_BINARY=$(CURDIR)/$(BINARY) node e2e/console/readme-screenshot.js

race: ## the tests of the packages under the race detector
	$(GO) test -race -p $(TESTP) -timeout 30m ./storage/... ./cluster/... ./replication/... ./region/...

.PHONY: clients-test
clients-test: build ## SDKs and libraries of several languages, against `roundtable dev`: installs what they need
	@e2e/clients/setup.sh
	ROUNDTABLE_BINARY=$(CURDIR)/$(BINARY) $(GO) test -count 1 -v -run 'TestDevelopment|TestHasty|TestGrowth' ./e2e/clients

.PHONY: collector-test
collector-test: $(GIVEN_BUILD) ## the export of traces, against an OpenTelemetry Collector that it builds
	CGO_ENABLED=0 $(GO) -C e2e/collector/otelcol build -trimpath -o $(CURDIR)/$(STATE)/bin/otelcol .
	OTELCOL=$(CURDIR)/$(STATE)/bin/otelcol ROUNDTABLE_BINARY=$(GIVEN) $(TEST) -count 1 -v ./e2e/collector

.PHONY: redshift-test
redshift-test: export REDSHIFT_TEST_URL = $(URL)
redshift-test: export REDSHIFT_TEST_SCHEMA = $(SCHEMA)
redshift-test: ## zero-ETL's SQL, against your own Redshift: URL='redshift://...' [SCHEMA=public]
	@[ -n "$$REDSHIFT_TEST_URL" ] || { echo "set URL: see docs/develop/zero-etl.md#test-your-cluster"; exit 1; }
	$(GO) test -count 1 -v -timeout 30m ./e2e/destinations

.PHONY: kubernetes-test
kubernetes-test: ## the chart, on a real Kubernetes that it installs and starts here; needs root and a conda client
	@e2e/kubernetes/test.sh

conformance: ## DynamoDB's behaviour, against any endpoint: make conformance [ENDPOINT=http://localhost:8000]
	ENDPOINT=$(ENDPOINT) $(GO) test -count 1 -timeout 60m ./e2e/conformance $(ARGS)

# e2e/internal/replay reads the variables of these two targets from its environment: see docs/design/testing/replay.md.
sim: ## many seeds of the simulator, under schedules that replay: make sim [KIND=combined,strong] [FROM=1] [PLANS=100] [SCHEDULES=3] [JOBS=2] [FAILFAST=1]; plans by kind: COMBINED=1000 SEEDS=2000 STRONG=200 BACKUPS=200 SPLITS=1000 INDEXES=200 DAMAGE=200 REPLICAS=200 DELIVERY=100 FAILOVER=200 ENDPOINTS=200 MERGE=200 MISTAKES=200 SNAPSHOTS=200 PHASES=360 PARTIAL=200
	@$(GO) run ./e2e/internal/replay

# After a failure the last line is make's own, so make is given the message with the hash.
REPLAY_ERROR = $(STATE)/replay-$(shell echo $$PPID).error
.PHONY: replay replay-run
replay: replay-run ## repeat one run of the simulator exactly: make replay KIND=combined SEED=78 SCHEDULE=1
	@$(if $(shell cat $(REPLAY_ERROR) 2>/dev/null),$(error $(shell cat $(REPLAY_ERROR); rm $(REPLAY_ERROR))))

replay-run:
	@mkdir -p $(STATE) && rm -f $(REPLAY_ERROR)
	@$(GO) run ./e2e/internal/replay -one -error-file $(REPLAY_ERROR)

model: build ## the model-based test of the API, over successive seeds: make model [DURATION=30m] [SEED=100]
	ROUNDTABLE_BINARY=$(CURDIR)/$(BINARY) MODEL_DURATION=$(or $(DURATION),30m) MODEL_SEED=$(SEED) $(GO) test -count 1 -v -timeout 0 ./e2e/model

chaos: $(GIVEN_BUILD) ## break nine real processes again and again while clients write: make chaos [DURATION=10m]
	$(GIVEN) chaos --duration $(or $(DURATION),10m) $(ARGS)

bench: build-optimized ## benchmarks against etcd and other baselines: make bench [QUICK=1] [GOALS=puts,reads]
	CGO_ENABLED=0 $(GO) build -trimpath -tags bench -o $(STATE)/bin/bench ./e2e/bench
	$(STATE)/bin/bench -binary $(OPTIMIZED) -dir $(STATE)/bench -json $(STATE)/bench/latest.json $(if $(QUICK),-quick) $(if $(GOALS),-goals $(GOALS)) $(ARGS)

# The profiles are of the binary as releases make it, compiled with the last profile:
# go matches functions by name and line, so that this does no harm. pprof is told
# the binary's name, or it would write the whole path of it into the file.
pgo: build-optimized ## profile the nodes under load, two minutes, into cmd/roundtable/release.pgo, which releases use: make pgo [TIME=16s]
	rm -rf $(STATE)/pgo
	mkdir -p $(STATE)/pgo
	$(OPTIMIZED) bench --local 3 --dir $(STATE)/pgo --cpu-profile $(STATE)/pgo/profiles/small --clients 64 \
	  --workload put --workload mixed --workload get-eventual --rounds 1 --warm-up 3s --duration $(or $(TIME),16s)
	$(OPTIMIZED) bench --local 3 --dir $(STATE)/pgo --cpu-profile $(STATE)/pgo/profiles/large --clients 64 \
	  --serve=--partitions=32 --serve=--memory-mb=256 --indexes 1 --item-bytes 1000 --keys 100000 \
	  --workload batch-write --workload ycsb-a --rounds 1 --warm-up 1s --duration $(or $(TIME),16s)
	$(GO) tool pprof -proto -output $(STATE)/pgo/merged.pgo $(OPTIMIZED) $(STATE)/pgo/profiles/*/*.pb.gz
	mv $(STATE)/pgo/merged.pgo $(PROFILE)
	@echo "$(PROFILE): $$(wc -c < $(PROFILE)) bytes from $$(ls $(STATE)/pgo/profiles/*/* | wc -l) profiles; commit it if the next build is faster"

fuzz: ## fuzz every target for a while: make fuzz TIME=5m
	@for pkg in $$($(GO) list $(or $(FUZZED),./...)); do \
	  dir=$$($(GO) list -f '{{.Dir}}' $$pkg); \
	  for f in $$(grep -hoE '^func Fuzz[A-Za-z0-9_]+' $$dir/*_test.go 2>/dev/null | sed 's/func //'); do \
	    echo "$$pkg $$f"; $(GO) test -vet=off -run '^$$' -fuzz "^$$f$$" -fuzztime $(or $(TIME),1m) -fuzzminimizetime 50x $$pkg || exit 1; \
	  done; \
	done

# Counted, not timed: a slow machine fuzzes longer instead of failing. It is about
# two seconds a target.
fuzz-short: ## briefly fuzz the parsers of untrusted input: HTTP, JSON, expressions, signatures, numbers, import files
	@$(MAKE) --no-print-directory fuzz TIME=25000x FUZZED='./region/protocol/httpserve ./region/protocol/awsjson ./region/auth ./region/monitoring/cloudwatch/internal/metricmath ./region/backup/archive ./region/transfer/format ./storage/expr ./storage/item'

demo: ## three regions in one process and a tour of them: make demo [ONCE=1]
	@echo "== 1/2 download and compile: the first time, about 1,000 packages take a few minutes"
	@e2e/harness/progress.sh $(GO) build -v -ldflags "$(LDFLAGS)" -o $(BINARY) ./cmd/roundtable
	@echo "== 2/2 start three regions and run the tour"
	$(BINARY) demo $(if $(ONCE),--once) $(ARGS)

compose-demo: ## three regions of three nodes in containers, and the same tour
	deploy/compose/demo.sh

# For Linux, also where this is another system. IMAGE is the name, with a registry if it is to be pushed.
IMAGE    = roundtable:$(VERSION)-nonroot
image: ## the container image for Kubernetes: make image [IMAGE=registry.example.com/roundtable:v1] [ARCHIVE=image.tar]
	CGO_ENABLED=0 GOOS=linux $(GO) build $(OPTIMIZE) -ldflags "-s -w $(LDFLAGS)" -o $(STATE)/image/roundtable ./cmd/roundtable
	VERSION="$(VERSION)" COMMIT="$(COMMIT)" deploy/release/image.sh $(STATE)/image nonroot "$(IMAGE)" $(if $(ARCHIVE),"$(abspath $(ARCHIVE))")

# Every date in a release is that of its commit. In a source archive, the files have that date.
SOURCE_DATE_EPOCH ?= $(shell git show -s --no-show-signature --format=%ct 2>/dev/null || date -r go.mod +%s)
RELEASE_ENV        = VERSION="$(VERSION)" SOURCE_DATE_EPOCH="$(SOURCE_DATE_EPOCH)"

.PHONY: package release-verify vulncheck
release: build-optimized ## archives, Debian packages, the test kit, SBOMs and images, into .roundtable/release: make release [VERSION=v1.2.3]
	$(RELEASE_ENV) COMMIT="$(COMMIT)" LDFLAGS="$(LDFLAGS)" deploy/release/release.sh $(OPTIMIZED) $(OPTIMIZE)

package: build-optimized ## the files of a release for this machine only
	rm -rf $(STATE)/release
	$(RELEASE_ENV) deploy/release/package.sh $(STATE)/release $(OPTIMIZED) "$$($(GO) env GOOS)/$$($(GO) env GOARCH)=$(OPTIMIZED)"

vulncheck: ## look for known vulnerabilities that the binary can reach; needs Go's vulnerability database
	CGO_ENABLED=0 $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -tags grpcnotrace ./cmd/roundtable

release-verify: ## build the last release again in a new clone, and compare the checksums
	deploy/release/verify.sh

install: build ## put the program on this machine, with manual pages and completions: make install [PREFIX=/usr/local]
	deploy/release/install.sh $(BINARY) "$(PREFIX)" "$(DESTDIR)"

proto: ## generate code from proto/ (needs protoc, protoc-gen-go and protoc-gen-go-grpc)
	$(GO) generate ./proto/...

clean: ## remove everything that was built or stored
	rm -rf $(STATE) e2e/console/node_modules
