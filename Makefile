# Nothing here is needed to use Lockproof; these are the commands that are typed
# often. .ci/run is what decides whether a change is good.

.PHONY: build test race lint fuzz-short mutants spec results ci clean

build:
	go build -o bin/ ./cmd/locksim ./cmd/lockbench ./cmd/lockproof-full ./cmd/lockrun

test:
	go test ./...

race:
	.ci/run race

lint:
	.ci/run lint

fuzz-short:
	LOCKPROOF_FUZZ_TIME=5000x .ci/run fuzz

# Mutation tests; see CONTRIBUTING.md. PKG is a package, and FILES are
# those of its files to mutate.
ifdef PKG
mutated = $(PKG)
FILES = $(notdir $(wildcard $(PKG)/*.go))
# Golden tests fail for any change, right or wrong.
judges = -skip=^(TestScripts|TestPinnedTraceHashes|TestVerdictsGolden|TestHashIsStable)$$
else
mutated = lock
FILES = core.go core_table.go shared.go evict.go
judges = -tags=mutants -run=^TestCampaign$$
endif
spared = $(filter-out $(FILES) %_test.go,$(notdir $(wildcard $(mutated)/*.go)))
gremlins_version = v0.6.0
gremlins = bin/gremlins-$(gremlins_version)/gremlins

$(gremlins):
	GOBIN='$(CURDIR)/$(@D)' go install github.com/go-gremlins/gremlins/cmd/gremlins@$(gremlins_version)

# A mutant may allocate without end, hence ulimit. Its timeout is a multiple of the time of the
# original's tests, which therefore must not be cached, and includes the time to compile it.
mutants: $(gremlins)
	rm -f violations.out
	cp lock/testdata/campaign_test.go lock/; trap 'rm lock/campaign_test.go' EXIT; trap exit INT TERM; \
	ulimit -v 4000000; \
	GOFLAGS='$(shell go env GOFLAGS) -count=1 -vet=off $(judges)' LOCKPROOF_VIOLATIONS='$(CURDIR)/violations.out' \
		$(gremlins) unleash ./$(mutated) --timeout-coefficient 10 -E / $(spared:%=-E ^%) \
		--invert-logical --invert-assignments --invert-loopctrl --remove-self-assignments
	@[ ! -f violations.out ] || { echo "Killed by a property: $$(wc -l <violations.out)"; sort violations.out | uniq -c; }

# The protocol in docs/spec, checked by TLC with more clients than in CI. Needs Java.
spec:
	go run ./tools/tlacheck -large

ci:
	.ci/run

# All of results/lockbench again, and the figures in the documents.
results:
	results/make.sh

clean:
	rm -rf bin runs violations.out
	go clean -testcache
