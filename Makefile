# make help prints the ## comment of each target.

# Use the installed Go, and never download another.
export GOTOOLCHAIN := local

version := $(shell sed -n 's/^const Version = "\(.*\)"/\1/p' internal/node/build.go)

.PHONY: help build test integration race fuzz lint gen console rewrite docs site interop bench benchmarks campaign package dist kits upgrade-fixture check ci full

help:
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build bin/jocko
	CGO_ENABLED=0 go build -trimpath -o bin/jocko ./cmd/jocko

test: ## run the unit tests (under two minutes; needs only Go)
	go test ./...

integration: ## run the unit and integration tests (broker subprocesses, fault injection)
	TEST_INTEGRATION=1 go test -timeout 20m ./...

race: ## test the packages that share buffers with the race detector and poisoned pools
	bash .ci/run race

fuzz: ## fuzz all targets for one minute in total
	bash .ci/fuzz 60

lint: ## run the linters and type checkers of Go, Python, shell and the test kits
	bash .ci/run format vet lint ruff shellcheck kit-types

gen: ## regenerate the protocol codec, the reference pages and the console's API types
	go generate ./...

console: ## format the web console and rebuild its embedded assets (needs Node.js)
	cd internal/tool/console/ui && npm ci --no-audit --no-fund && npm run format && npm run build

rewrite: ## update the golden files and script expectations; review the diff
	TEST_INTEGRATION=1 go test $$(grep -rlE --include='*_test.go' 'internal/testing/script"|flag.Bool\("rewrite"' . | grep -v '^./\(interop\|bench\)/' | xargs -r -n1 dirname | sort -u) -rewrite

docs: ## run the commands in the README and the tour; DOCS=-rewrite updates their output
	go test -count=1 -run 'TestDocs|TestLinks' ./test/docs -docs $(DOCS)

site: ## build the documentation site in bin/site (needs Python 3)
	bash tools/site/build

# INTEROP_TARGET=cluster tests three brokers, and INTEROP_TARGET=kafka tests Apache Kafka. INTEROP_REPLICAS=1 gives
# a cluster's topics a single replica.
interop: ## test third-party clients and Apache Kafka's tools against a broker
	cd interop && go test -timeout 25m -parallel 4 ./...

bench: ## run the short benchmark against Apache Kafka
	cd bench && go run . -short

# Unlike go run, exec lets make's signals reach the harness, which then stops its brokers and removes their data.
benchmarks: ## measure and regenerate docs/benchmarks.md (about two hours); BENCH passes flags
	cd bench && go build -o bench . && exec ./bench -publish $(BENCH)

# Variables given on the command line, such as SEED=7, reach the script through the environment.
campaign: ## run the long-running test NAME=...; without NAME, list them
	@bash .ci/campaign $(NAME)

package: ## build the archive for this platform in dist/, and on Linux the deb and the rpm (needs only Go and Git)
	deploy/packaging/package $(version)

# See docs/internals/releasing.md.
dist: ## build a release for all platforms in dist/, with SBOMs and checksums; SNAPSHOT=1 allows an untagged commit
	SOURCE_VERSION=$(version) goreleaser release --clean $(if $(SNAPSHOT),--snapshot)

kits: ## build the test kits in dist/kits; kits/build describes LANGUAGES, TARGETS and ARCHIVES
	bash kits/build dist/kits

upgrade-fixture: ## save a data directory of this version for the upgrade test
	go test -count=1 ./test/upgrade -run TestFixtures -add=$(version)

check: ## run the checks that your changes affect; CHECK=--list only prints them, and BASE is the revision to compare with
	@bash .ci/check $(CHECK)

ci: ## run everything that a change must pass
	bash .ci/run

full: ## run every check (takes hours); STEPS selects some of bash .ci/full --list
	bash .ci/full $(STEPS)
