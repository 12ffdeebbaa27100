# The commands of everyday work; .ci/run is everything a change must pass.

SEED ?= 1
REQUESTS ?= 2400
GOBIN := $(CURDIR)/bin

.PHONY: build test race fuzz faults histories isolation availability failovers fencing restarts seeds again disks check gen rewrite docs plants mutants lint interop kills differential text bench bench-full examples release ci

build:
	CGO_ENABLED=0 go build -trimpath -o bin/jocko ./cmd/jocko

test:
	go test ./...

race:
	go test -race ./...

fuzz:
	bash .ci/fuzz 60

# The long forms of the fault tests of test/chaos, about two hours: docs/concepts/guarantees.md keeps their results.
faults: build
	go test -p 1 ./test/chaos ./test/restart ./test/sim -v -timeout 5h -run "Campaign|Failover" -faults.seed=$(SEED) -faults.jocko=$(CURDIR)/bin/jocko \
		-faults.kills=200 -faults.states=10000 -faults.calls=500 -faults.cycles=200 -faults.input=5m \
		-faults.transfers=5000000 -faults.rebalances=2000 -faults.restarts=2000 -faults.clusters=2000 \
		-faults.quorum=2000 -faults.failovers=200

# Brokers on hosts of their own, about one fault a second, and all that clients were told compared with what is there: docs/concepts/guarantees.md.
# QUIET=1 has no faults, and more to do than there are processors. Both make network namespaces; with -artifacts the
# brokers' logs and disks of a bad history are kept in HISTORIES.
NODES ?= 3
LASTS ?= 30m
HISTORIES ?= $(CURDIR)/histories
histories:
	mkdir -p $(HISTORIES)
	go test ./test/chaos -run 'TestHistories$$' -v -timeout 0 -faults.histories=$(LASTS) -faults.nodes=$(NODES) -faults.seed=$(SEED) \
		$(if $(QUIET),-faults.quiet) -artifacts -outputdir $(HISTORIES)

# Brokers on hosts of their own with 10,000 partitions, cut off from the others both ways and one way, 204 times: half an hour.
isolation:
	go test ./test/chaos -run 'TestIsolation$$' -v -timeout 60m -faults.fencings=34 -faults.partitions=10000

# The longest read and write gaps under several faults, beside Apache Kafka: docs/concepts/availability.md. It needs root.
availability:
	cd bench && go run ./availability

# Three brokers with 10,000 partitions: how long clients wait when one is killed, stopped or paused, 200 times each.
# It takes over an hour; FAILOVERS=10 is a shorter form, and so is WAYS=kill, stop or pause. docs/concepts/guarantees.md keeps the results.
FAILOVERS ?= 200
failovers: build
	go test ./test/chaos -run ManyPartitions -v -timeout 10h -faults.partitions=10000 \
		-faults.failovers=$(FAILOVERS) -faults.ways=$(WAYS) -faults.jocko=$(CURDIR)/bin/jocko

# Brokers that are killed, cut off both ways and one way, and paused for 2 to 60 seconds, 200 times each: ten minutes.
# A fenced broker must neither acknowledge a write nor report a latest offset.
fencing: build
	go test ./test/chaos ./test/sim -run 'TestFencing|TestPause' -v -parallel 16 -timeout 60m -faults.fencings=200 \
		-faults.seed=$(SEED) -faults.jocko=$(CURDIR)/bin/jocko

# Stops, kills and power cuts of brokers under a random workload over all APIs, compared with what clients know: docs/concepts/guarantees.md.
restarts:
	go test ./test/restart -run RestartCampaign -faults.restarts=2000 -faults.seed=$(SEED) -timeout 60m

# SEEDS whole clusters of each kind and ten times as many histories of replicas alone, in virtual time, from SEED on. make again plays
# the seed SEED a hundred times, and compares all that happened.
SEEDS ?= 2000
seeds:
	bash .ci/seeds $(SEEDS) $$((10 * $(SEEDS))) $(SEED)
again:
	bash .ci/seeds again 100 $(SEED)

# Every state that the replication protocol can come to while a few things go wrong; an hour and 4 GiB.
check:
	go run ./test/modelcheck

# Three brokers on disks of 256 MiB to 1 GiB, which are filled and freed 200 times under load: docs/concepts/guarantees.md. It mounts
# file systems; without root, run it as unshare -rm make disks.
disks: build
	go test ./test/chaos -run SmallDisksCampaign -v -timeout 2h -faults.cycles=200 -faults.seed=$(SEED) \
		-faults.jocko=$(CURDIR)/bin/jocko

gen:
	go generate ./...

# Rewrites the expectations of the text scripts in testdata; review the diff.
rewrite:
	go test $$(grep -rlE --include='*_test.go' 'internal/script"|flag.Bool\("rewrite"' . | grep -v '^./\(interop\|bench\)/' | xargs -r -n1 dirname | sort -u) -rewrite

# Runs the commands of README.md and docs/getting-started/tour.md; DOCS=-rewrite writes what they print.
docs:
	go test -count=1 -run 'TestDocs|TestLinks' ./test/docs -docs $(DOCS)

# Plants the faults of test/mutation/testdata, one at a time and without touching the tree, and runs the tests that must notice.
# PLANTS is a pattern for their titles: make plants PLANTS=flush.
PLANTS ?= .
plants:
	go test -count=1 -v -timeout 3h -run TestMutants ./test/mutation -plants '$(PLANTS)'

# The plants that break one rule of docs/concepts/guarantees.md each, with the time until a test noticed.
mutants:
	$(MAKE) plants PLANTS='^M[0-9]+ '

lint:
	cd tools && GOBIN=$(GOBIN) go install tool
	bin/gofumpt -l .
	go vet ./... && bin/staticcheck ./...

# Other clients and Apache Kafka's tools against a broker of this tree; INTEROP_TARGET=cluster for the
# same against three of them, INTEROP_TARGET=kafka against Apache Kafka. INTEROP_REPLICAS=1 gives a cluster's topics one replica.
interop:
	cd interop && go test -timeout 20m -parallel 4 ./...

# The same clients on three brokers, of which one is killed every ten seconds: docs/concepts/guarantees.md.
KILLS ?= 180
kills:
	cd interop && go test -count=1 -v -timeout 3h -run 'TestKills$$' . -kills $(KILLS)

# Generated requests to this broker and to Apache Kafka, compared answer by answer: about ten minutes
# for single requests, one for scenes of groups and transactions (-run TestDifferentialCoordinators).
# Kafka's slow moments (topics made anew) are in it, so it is no part of .ci/run. INTEROP_TARGET=kafka
# compares Apache Kafka with itself, which must show no difference between scenes. INTEROP_TARGET=cluster
# compares it with one of three brokers, which has all partitions and forwards to the controller.
differential:
	cd interop && go test -tags differential -timeout 60m -run TestDifferential -differential.requests $(REQUESTS) -differential.seed $(SEED) .

# Real text through other clients and back, byte for byte: 15 runs of 500 MB and one of 10 GB.
text:
	cd interop && go run ./text -out ../test/results/text-round-trip.md

bench:
	cd bench && go run . -short

bench-full:
	cd bench && go run . -only P1,P9,L4 -placement both

examples:
	cd examples/sarama && go vet ./... && go build ./...

# Archives for all platforms, with checksums: docs/internals/releasing.md.
release:
	deploy/release $(VERSION)

ci:
	bash .ci/run
