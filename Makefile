# `make` lists the targets. Results: bin/ (programs), .onebox/ (the local cluster), .cache/ (RocksDB for releases).

MAINS   := ./metasvc/pegasus-meta ./shard/pegasus-replica ./conf/pegasus-onebox ./perf/pegasus-bench ./clientlib/pegasus-shell
ONEBOX  := bin/pegasus-onebox
FOLDERS := clientlib conf consensus engine metasvc netcore perf shard
INTEROP := clientlib/interop clientlib/interop/ycsb clientlib/interop/redis
BROWSER := metasvc/console/browser
MODULES := $(INTEROP) perf/official $(BROWSER)

# Arguments for one's own: make bench BENCH="--read 0.5 --conns 16", make onebox ONEBOX_FLAGS="--replicas 1", make test RUN=TestX,
# make faults SECONDS=600 SECURE=yes LOCAL_READS=yes, make stress RUN=TestX COUNT=50 LOAD=8,
# make console-test SHOTS=/tmp/shots, make release VERSION=1.2.3.
BENCH        ?=
SCENARIO     ?= default
ONEBOX_FLAGS ?=
RUN          ?=
SUBJECT      ?=
SECONDS      ?= 120
FUZZ_SECONDS := $(if $(filter file,$(origin SECONDS)),30,$(SECONDS))
BUSY_SECONDS := $(if $(filter file,$(origin SECONDS)),600,$(SECONDS))
SERVERS      ?= 50
FAILOVERS    ?= 100
SECURE       ?=
LOCAL_READS  ?=
TEST_TIMEOUT ?= 40m
SIZE         ?=
RECORDS      ?=
PACKAGES     ?= ./netcore/access
MUTATE       ?=
SCALE        ?= 1000,100000
OF           ?=
VERSUS       ?=
PEERS        ?=
SHOTS        ?=
SUITE        ?=
BASE         ?= HEAD
PERF         ?=
# The version that the programs of a release say; without one they say what git knows.
VERSION      ?=
IMAGE        ?= pegasus:$(or $(VERSION),dev)
CONTAINERS   ?= docker
RELEASE      ?=
APACHE       ?=
STAGES       ?=

# Where the installed Go is too old, make deps puts another one there.
export PATH := $(CURDIR)/.cache/go/bin:$(PATH)

# A cross-compiled RocksDB does not replace this machine's.
ROCKSDB   := .cache/rocksdb-release$(GOARCH:%=-%)
SCENARIO_TABLE := perf/scenario/table.go
SCENARIOS := $(shell sed -n 's/^[[:space:]]*name: "\([a-z0-9-]*\)", about: .*/\1/p' $(SCENARIO_TABLE))
SUITE_RUN  = TEST_TIMEOUT=$(TEST_TIMEOUT) RUN='$(value RUN)' SUBJECT='$(SUBJECT)' go run ./.ci/suite
# The tiers that `make test` leaves out. Of those, full and race run tests of other tiers again.
OTHER_TIERS := full planted system race interop console
ANY_TIER    := quick $(filter-out full race,$(OTHER_TIERS))

.DEFAULT_GOAL := help
.PHONY: help deps build release package cross-build clean onebox onebox-stop onebox-status check docs test-unit test test-deps s3-server planted interop \
	test-system test-all test-gate console-deps test-programs race-programs race-packages fuzz sanitize checksums image container-package release-test image-test \
	console-test test-race stress sim planted-fresh mutate faults faults-large faults-busy upgrade-test package-test arm64-test apache-test bench perf perf-counts perf-micro sim-scale $(SCENARIOS:%=bench-%)

##@ Building

help: ## list the targets
	@awk -F ':.*## ' '/^##@ / {printf "\n%s\n", substr($$0, 5)} /^[a-z0-9-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
	@printf '\nScenarios of make bench SCENARIO=NAME\n'
	@awk -F '", about: "|name: "|",$$' '/name: ".*", about: "/ {gsub(/\\/, ""); printf "  %-19s %s\n", $$2, $$3}' $(SCENARIO_TABLE)

deps: ## install what is missing to build: a C++ compiler, RocksDB, Go modules
	@sh .ci/deps

build: deps ## build the programs into bin/
	@mkdir -p bin
	@[ -x bin/pegasus-replica ] || echo "make build: the first time takes some minutes; each package is named when it is compiled"
	go build -v -o bin/ $(MAINS)

release: deps ## build the programs into bin/release/ with an optimised RocksDB linked in (the first time takes long)
	@mkdir -p bin/release
	@flags=$$(sh engine/rocks/build-release.sh $(ROCKSDB)) && eval "$$flags" && \
		runtime=$$(sh conf/package/runtime/flags.sh .cache/static-runtime) && set -x && \
		go build -tags release,grocksdb_clean_link -trimpath -buildvcs=auto \
			-ldflags "-extldflags '$$runtime' $(if $(VERSION),-X pegasus/conf/version.given=$(VERSION))" -o bin/release/ $(MAINS)

package: release ## build a .deb and a .tar.gz of the release into bin/package/, for any Linux since 2021 of this architecture (VERSION=1.2.3)
	@sh conf/package/build.sh bin/release $(MAINS)

container-package: ## make package in a Debian container, on any other Linux (CONTAINERS=docker or podman)
	sh conf/package/in-container.sh $(CONTAINERS) '$(VERSION)'

checksums: ## write bin/package/SHA256SUMS for the packages there
	cd bin/package && sha256sum *.deb *.tar.gz >SHA256SUMS

image: ## build the container image IMAGE=pegasus:VERSION with CONTAINERS=docker or podman
	$(CONTAINERS) build -f conf/Containerfile --build-arg VERSION=$(VERSION) -t $(IMAGE) .

cross-build: deps ## compile the client and the shell for macOS and Windows
	for target in darwin/arm64 darwin/amd64 windows/amd64; do \
		CGO_ENABLED=0 GOOS=$${target%/*} GOARCH=$${target#*/} go build -o bin/$$target/ \
			./clientlib/pegasus-shell ./clientlib/clienttest ./clientlib/geo ./clientlib/otelpegasus || exit 1; \
	done

clean: onebox-stop ## remove bin/ and .onebox/; .cache/ stays, for it takes long to build
	rm -rf bin .onebox

##@ Local cluster

onebox: build ## start the local cluster: 3 metas, 3 replica servers, Redis database 0, tables temp and stat
	@$(ONEBOX) $(ONEBOX_FLAGS) start

onebox-stop: ## stop the local cluster; its data stays
	@if [ -x $(ONEBOX) ]; then $(ONEBOX) stop; fi

onebox-status: build ## show what of the local cluster runs
	@$(ONEBOX) status

##@ Tests

check: deps ## formatting, vet, staticcheck and ESLint of newer files, actionlint, import arrows, checksums of modules
	@bad=$$(gofmt -l $(FOLDERS) .ci) || exit 1; \
		if [ -n "$$bad" ]; then echo "gofmt -w these files:"; echo "$$bad"; exit 1; fi
	go vet -tags system,holdpoints ./... ./.ci/initcheck ./.ci/mutate ./.ci/suite
	@# What only a release is built with.
	go vet -tags release ./engine/rocks
	@# go mod verify has no checksum for this module where another one takes it from its folder.
	@for m in $(MODULES); do \
		(cd $$m && echo "go vet $$m" && go vet ./... && { grep -q '^replace pegasus ' go.mod || go mod verify; }) || exit 1; \
	done
	go mod verify
	@sh .ci/lint
	go test -count=1 -run 'TestImportArrows|TestRulesCanFail|TestClientIsStandalone|TestTopLevel' ./conf

docs: deps ## regenerate the reference pages, the import table of the manual and the README's chart
	go test -count=1 -tags system ./conf/reference -update-docs
	go test -count=1 -run 'TestImportTable|TestReferenceOf' ./conf ./clientlib/internal/shell -update-docs
	go test -count=1 -run TestReadmeChart ./perf/chart -update-docs
	go test -count=1 -run TestAlertsListAllOperations ./shard/internal/observability/meter -update-docs

test-unit: deps ## the part of make test without clusters
	@$(SUITE_RUN) unit

test: deps ## the quick tier: in-process tests, simulators, released data, one real cluster. RUN=... finds a test of any tier
	@$(SUITE_RUN) $(if $(value RUN),$(ANY_TIER),quick)

test-system: deps ## the other tests on real clusters and servers, planted bugs, and the race detector; SUBJECT=backup selects a folder
	@$(SUITE_RUN) full planted system race

test-all: deps ## test, test-system, interop and console-test
	@$(SUITE_RUN) quick $(OTHER_TIERS)

# The longest step of .ci/run. A package that hangs prints its goroutines before the time limit of CI ends the run.
test-gate: TEST_TIMEOUT = 20m
test-gate: deps
	@$(SUITE_RUN) -repeat-timeouts $(OTHER_TIERS)

# The programs of the system tests have hold points. For make test-race, the shell has the race detector.
test-programs: deps
	go build -tags holdpoints -o .cache/test-programs/ $(MAINS)

race-programs: deps
	go build -tags holdpoints -o .cache/race-programs/ $(filter-out %-shell,$(MAINS))
	go build -race -o .cache/race-programs/ $(filter %-shell,$(MAINS))

# Fills the compiler's cache for the race tier.
race-packages: deps
	go build -race -tags system ./shard ./shard/nodetest/... ./metasvc ./clientlib/internal/shell

test-deps: deps
	@sh .ci/deps test

console-deps: deps
	@sh .ci/deps console

s3-server: test-deps

##@ Parts of make test-all

planted: deps ## bugs planted into replication, duplication, transactions and the Redis port: each rule's must be found, and each checker must find one alone
	@$(SUITE_RUN) planted

interop: deps ## Apache Pegasus' own clients (Go, Python, Java, Node as far as they can be installed), go-ycsb, and clients and frameworks of Redis, on real clusters
	@PEGASUS_FRAMEWORKS=all $(SUITE_RUN) interop

console-test: deps ## the web console of a real cluster in headless Chromium; SHOTS=FOLDER keeps pictures
	@PEGASUS_SHOTS=$(SHOTS) $(SUITE_RUN) console

##@ Long tests

test-race: TEST_TIMEOUT = 2h
test-race: deps ## the race detector on every package, with the tests that start clusters
	@$(SUITE_RUN) race-all

stress: deps ## repeat the tests RUN=..., or TIER=quick, COUNT times beside LOAD busy processes, with pauses of PAUSE seconds
	@COUNT=$(COUNT) LOAD=$(LOAD) PAUSE=$(PAUSE) TEST_TIMEOUT=12h RUN='$(value RUN)' sh .ci/stress $(or $(TIER),$(if $(value RUN),$(ANY_TIER)))

fuzz: deps ## fuzz each of our parsers, or RUN=FuzzName, for SECONDS=30
	@RUN='$(value RUN)' sh .ci/fuzz $(FUZZ_SECONDS) $(FOLDERS)

# -asan moves variables to the heap, so the counts of allocations are left to make test.
sanitize: deps ## the tests of the RocksDB engine with AddressSanitizer and UndefinedBehaviorSanitizer
	CGO_CXXFLAGS='-O1 -g -fsanitize=address,undefined -fno-sanitize=vptr -fno-sanitize-recover=all -fno-omit-frame-pointer' \
		CGO_LDFLAGS=-fsanitize=address,undefined UBSAN_OPTIONS=print_stacktrace=1 RAPID_SEED=$${RAPID_SEED:-1} RAPID_NOFAILFILE=true \
		go test -asan -tags system -count=1 -skip '^Test(Gather)?Allocs$$' -timeout 30m $(if $(value RUN),-run '$(value RUN)') ./engine/rocks

sim: ## fresh seeds of the simulators of one cluster, of several, of transactions and of whole servers, each for SECONDS; a failing seed tells how to replay it
	SIM_SECONDS=$(SECONDS) go test -count=1 -v -p 1 -timeout $$(( $(SECONDS) + 600 ))s -run TestFreshSeeds ./shard/sim ./shard/sim/dupsim ./shard/sim/txnsim ./shard/sim/serversim
	PEGASUS_SEED=fresh go test -count=1 -run 'TestMetamorphic|TestCrash$$|TestColdPages|TestReplicasInAnyOrder' ./engine/rocks ./shard

planted-fresh: ## the same search with seeds that nobody has run before
	go test -count=1 -v -tags pacbugs -timeout 2h -p 1 -run 'TestPlantedBugs$$' ./shard/sim ./shard/sim/dupsim ./shard/sim/txnsim ./shard/sim/serversim -fresh

mutate: deps ## mutation testing of PACKAGES: lists planted one-line bugs that no test notices (MUTATE="-n 60 -seed 2")
	go run ./.ci/mutate $(MUTATE) $(PACKAGES)

faults: test-deps ## every fault scenario and every procedure of the manual on real clusters, random faults for SECONDS, FAILOVERS=100 under load, fail-over times
	PEGASUS_FAULTS_SECONDS=$(SECONDS) PEGASUS_FAULTS_FAILOVERS=$(FAILOVERS) $(if $(SECURE),PEGASUS_FAULTS_SECURE=$(SECURE)) \
		$(if $(LOCAL_READS),PEGASUS_FAULTS_LOCAL_READS=$(LOCAL_READS)) \
		go test -count=1 -v -timeout $$(($(SECONDS) + 15 * $(FAILOVERS) + 4200))s \
		$(if $(value RUN),-run '$(value RUN)') -p 1 ./clientlib/e2e/faults ./clientlib/e2e/keymoves ./clientlib/e2e/procedures

faults-large: ## SERVERS=50 real servers in three zones: lose a zone, bring it back, restart each server
	@PEGASUS_FAULTS_SERVERS=$(SERVERS) $(MAKE) --no-print-directory faults RUN=TestManyServers

faults-busy: ## a cluster at full CPU load for SECONDS=600 must put no server on probation
	@PEGASUS_FAULTS_BUSY_SECONDS=$(BUSY_SECONDS) $(MAKE) --no-print-directory faults RUN=TestFullLoad SECONDS=$(BUSY_SECONDS)

upgrade-test: deps ## upgrade a cluster under load from the servers of RELEASE (default: the oldest that is supported), back, again, and finalize
	@sh .ci/upgrade-test $(RELEASE)

release-test: deps $(if $(PEGASUS_BIN),,release) ## the stores' tests with the RocksDB of releases, and the system tier on bin/release or PEGASUS_BIN
	@flags=$$(sh engine/rocks/build-release.sh $(ROCKSDB)) && \
		RELEASE_FLAGS=$$flags PEGASUS_BIN=$(abspath $(or $(PEGASUS_BIN),bin/release)) $(SUITE_RUN) release system

image-test: ## as root: build the image, and run its development server and the Helm chart in containers
	@sh .ci/deps image
	@TEST_TIMEOUT=$(TEST_TIMEOUT) RUN='$(value RUN)' sh conf/kubernetes/image-test.sh

package-test: ## as root, in fresh systems of Debian 12 and 13: the quick start of the README; install, upgrade and remove the package
	@sh .ci/deps package
	@sh conf/package/source-test.sh
	@sh conf/package/package-test.sh

arm64-test: build ## cross-compile for arm64; run a cluster and the engine's tests under qemu (STAGES="cluster released engine")
	@sh .ci/deps arm64
	@RUN='$(value RUN)' sh .ci/arm64-test $(STAGES)

apache-test: build ## move a table and its clients from servers of Apache Pegasus and back; APACHE=FOLDER has their pegasus_server and go-client
	PEGASUS_APACHE=$(abspath $(APACHE)) go test -count=1 -v -timeout $(TEST_TIMEOUT) -run TestMovingFromApache ./clientlib/e2e/migration

##@ Measuring

bench: ## put load on a cluster of its own (BENCH="..." for other loads), or run a SCENARIO from below on a release build (or PROGRAMS=bin)
	$(if $(filter $(SCENARIO),$(SCENARIOS)),,$(error unknown SCENARIO "$(SCENARIO)"; choose one of: $(SCENARIOS)))
	@$(MAKE) --no-print-directory bench-$(SCENARIO)

# The loads are in $(SCENARIO_TABLE). These lines only pass on the variables that are set.
flags_clients = $(VERSUS)
flags_data    = $(RECORDS:%=--data %)
flags_learn   = $(SIZE:%=--size %)
flags_load    = $(RECORDS:%=--records %)
flags_loops   = $(LOOPS)
flags_peers   = $(APACHE:%=--apache %) $(PEERS)
flags_reshape = $(SIZE:%=--size %)
flags_soak    = $(MINUTES:%=--duration %m)
flags_storage = $(SIZE:%=--size %)
flags_suite   = $(SUITE:%=--suite %)
bench_release = $(if $(PROGRAMS)$(filter $*,clients default rest),,yes)
bench_bin     = bin$(if $(bench_release),/release)

bench-transactions: export PATH := $(PATH):$(CURDIR)/.cache/bin
# Debian's Redis may lack WAITAOF.
bench-stores: export PATH := $(CURDIR)/.cache/conda/redis8-server/bin:$(PATH):$(CURDIR)/.cache/bin

$(SCENARIOS:%=bench-%): bench-%:
	@$(MAKE) --no-print-directory $(if $(bench_release),release,build $(if $(PROGRAMS),MAINS=./perf/pegasus-bench))
	$(if $(filter $*,clients cold official peers),sh perf/official/build.sh $(bench_bin)/pegasus-official $(if $(filter peers,$*),$(APACHE)))
	$(if $(filter $*,transactions),sh .ci/test-deps etcd)
	$(if $(filter $*,stores),sh .ci/test-deps stores)
	$(bench_bin)/pegasus-bench --scenario $* $(PROGRAMS:%=--bin %) $(if $(bench_release),--rocksdb $(ROCKSDB)) $(flags_$*) $(BENCH)

perf-counts: deps ## the regression gate: fails when an operation takes over 1 % more instructions, calls or bytes than in BASE (default HEAD)
	sh .ci/perf counts $(BASE) '$(value PERF)'

perf: deps ## the timed regression gate, for releases: fails when the working tree is slower than BASE (default HEAD)
	sh .ci/perf gate $(BASE) $(PERF)

perf-micro: deps ## micro benchmarks of the working tree beside those of BASE, by benchstat
	sh .ci/perf micro $(BASE) $(PERF)

sim-scale: ## what a large cluster costs the meta leader: SCALE=servers,partitions in virtual time; OF=Jobs, Leader or Daemon for other stories
	SCALE=$(SCALE) go test -count=1 -v -timeout 2h -run 'TestScale$(OF:%=Of%)$$' ./metasvc/core
