# PhotonCloud. `make demo` runs the demo, `make test` runs the tests. Both need only npm, and install everything else
# themselves.
SHELL := /bin/bash
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help
export PATH := $(CURDIR)/node_modules/.bin:$(PATH)

# Keeps compiled code: compilation takes most of a Node.js start, and the tests start hundreds of processes.
NODE_TEST := NODE_COMPILE_CACHE=$(CURDIR)/.work/compiled node --test --test-reporter=spec
UNIT := 'src/**/*.test.ts' 'agent/**/*.test.ts' 'controller/**/*.test.ts' 'mesh-agent/**/*.test.ts' 'schemas/generators/**/*.test.ts'
COVERAGE := --experimental-test-coverage --test-coverage-include='src/**/*.ts' --test-coverage-include='agent/**/*.ts' \
	--test-coverage-include='controller/**/*.ts' --test-coverage-include='mesh-agent/**/*.ts' --test-coverage-exclude='**/*.test.ts' \
	--test-coverage-exclude='**/*validator*.ts'

# Validators of records and configuration files are generated from the schemas, not committed.
validators := node_modules/.validators

.PHONY: help setup setup-real setup-all build deb package release docs docs-serve types check generate format clean
.PHONY: test test-files test-integration test-smoke test-apps test-real test-all test-failed test-status test-vm coverage
.PHONY: soak soak-properties soak-sim soak-mesh soak-chainfire soak-availability demo demo-cluster bench bench-mesh

# tsc, the linter, esbuild, etcd and Docker are written in Go: with more memory they need less processor time.
types check test test-smoke test-apps test-real test-all test-failed: export GOGC := 400

help: ## Show the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | column -t -s $$'\t'

setup: $(validators) ## Install npm packages and, as root on Debian, etcd, Docker, Caddy and the files of booted machines
	@e2e/setup.sh
	@[[ $$(id -u) != 0 ]] || node e2e/machines/systems.ts

node_modules/.setup: package-lock.json
	@command -v npm >/dev/null || { echo 'npm is missing: install Node.js with npm (version 26 or newer)' >&2; exit 1; }
	npm ci --no-fund --no-audit --loglevel=error
	@touch $@

$(validators): node_modules/.setup schemas/generators/validators.ts src/model/core/drivers.ts src/model/access/policy-switches.ts $(wildcard schemas/*.json schemas/api/* schemas/generators/api/* controller/api/openapi/document.ts */config/config-schema.ts src/cli/core/config-schema.ts)
	node schemas/generators/validators.ts
	@touch $@

build: $(validators) ## Build the single-file executables in dist/, if a source has changed
	node build.ts

deb: build ## Build only the .deb for this machine, in dist/
	node src/package/main.ts --deb

package: build ## Build a .deb, an .rpm and a tarball for amd64 and arm64, and the npm package of the CLI, in dist/. Needs dpkg-deb and rpmbuild
	@e2e/setup.sh package
	node src/package/main.ts

release: node_modules/.setup ## Build the packages, their SBOMs and the site of the version TAG=vX.Y.Z in dist/release, for src/package/sign-release.sh
	@tag=v$$(node -p "require('./package.json').version"); [[ $$TAG == "$$tag" ]] || { echo "TAG must be $$tag, the version of package.json" >&2; exit 2; }
	@e2e/setup.sh package
	@$(MAKE) --no-print-directory build docs
	rm -rf dist/release
	node src/package/main.ts dist/release
	node src/package/sbom.ts dist/release
	cp -r dist/docs dist/release/site

# The generator has a package.json of its own, so that only these targets install it.
docs/.site/node_modules/.setup: docs/.site/package-lock.json node_modules/.setup
	npm ci --prefix docs/.site --ignore-scripts --no-fund --no-audit
	@touch $@

docs: docs/.site/node_modules/.setup ## Build the documentation as a static site with search, in dist/docs
	node docs/.site/prepare.ts
	docs/.site/node_modules/.bin/vitepress build docs/.site/.work

docs-serve: docs ## Build the documentation, and serve it at http://localhost:4173
	docs/.site/node_modules/.bin/vitepress preview docs/.site/.work

types: $(validators) ## Check the types
	tsc --checkers 2
	tsc --checkers 1 -p src/dashboard

check: types ## Check types, lint and import rules, format, dead code, generated files, words, links, slow patterns and, if shellcheck is installed, shell scripts
	node .ci/shell.ts
	oxlint -c .oxlintrc.json --type-aware --deny-warnings
	biome format .
	knip
	node schemas/generators/generate.ts --check
	node schemas/generators/etcd-messages.ts --check
	node .ci/words.ts
	node .ci/links.ts
	node .ci/drivers.ts
	node .ci/folders.ts
	node .ci/patterns.ts
	node schemas/generators/docs.ts --check
	node schemas/generators/cli.ts --check

# The tests run beside the compiler, which leaves processor time.
test: $(validators) ## Check the types, and run the unit tests and a few scenarios. Needs only npm, as any user
	@$(MAKE) --no-print-directory -j2 types test-files FILES=fast

test-files: $(validators) ## Run only the files and directories in FILES='PATH…'
	node e2e/run.ts $(FILES)

test-integration: $(validators) ## Run the slower tests that need only npm: scenarios, the simulation and fuzzers
	node e2e/run.ts integration

test-smoke: setup ## Run the main capabilities on real parts (etcd, Docker, Caddy, ...), and one real app, as root
	node e2e/run.ts smoke

test-apps: setup ## Take four real apps from their deployment to a restore and a reboot, as root. Needs micromamba
	@e2e/conda.sh
	node e2e/run.ts apps

setup-real: setup docs/.site/node_modules/.setup ## Also install the programs of all real tests, as root. Needs micromamba
	@e2e/setup.sh all
	@e2e/conda.sh

test-real: setup-real ## Run the tests on real parts of SUBJECT='NAME…', such as backups, or all, as root. Needs micromamba
	node e2e/run.ts $(addprefix --subject=,$(SUBJECT)) $(addprefix --shard=,$(SHARD)) real

# A test builds these itself if they are missing, but would slow down the tests beside it.
setup-all: setup-real ## Also build the other systems of booted machines, and what only single tests need
	@node e2e/machines/systems.ts all
	@e2e/machines/apt.sh >/dev/null
	@e2e/machines/backports.sh >/dev/null
	@e2e/machines/npm-cache.sh >/dev/null
	@e2e/machines/release-2.0.0.sh >/dev/null
	@e2e/victoria-logs.sh >/dev/null

test-all: setup-all ## Run the checks and all tiers except test-vm and soak, for hours, as root. Needs micromamba
	node e2e/run-all.ts all

test-failed: setup-all ## Run what has failed or is missing since the latest `make test-all` began, even after further commits
	node e2e/run-all.ts failed

test-status: $(validators) ## Show the summary of the latest `make test-all` and its repeats
	@node e2e/run-all.ts status

test-vm: setup ## Run the tests that need Debian's own kernel, in qemu, as root
	@e2e/setup.sh vm
	node e2e/run.ts vm

# Without the compile cache, because the coverage of cached code is inexact.
coverage: setup build ## Run the unit tests and report their line coverage
	node --test --test-reporter=spec --test-concurrency=3 $(COVERAGE) $(UNIT)

soak: soak-properties soak-sim soak-mesh soak-chainfire soak-availability ## Run all five soak targets, with new seeds, for several hours

NEW_SEED := $$((RANDOM << 15 | RANDOM))

ROUNDS ?= 20
soak-properties: setup ## Run all rounds of the property tests, with ROUNDS new seeds
	@for round in $$(seq $(ROUNDS)); do export SOAK=1 SEED=$(NEW_SEED); echo "round $$round of $(ROUNDS): SEED=$$SEED"; \
		node e2e/run.ts $$(git grep -l 'testing/fast-check' -- '*.test.ts') || { echo "to repeat it: SOAK=1 SEED=$$SEED make test-files FILES=PATH"; exit 1; }; done

SEEDS ?= 100
soak-sim: $(validators) ## Run the simulation with SEEDS new seeds, and each kill during a deployment on its own
	SOAK=1 node e2e/run.ts e2e/sim/stacks.integration.test.ts
	node e2e/sim/main.ts --seeds $(SEEDS)

# Make prints each command, and so its seed.
SEED ?= $(shell echo $(NEW_SEED))
FUZZ_S ?= 600
GRPC_S ?= 3600
soak-mesh: setup build ## Run long tests of the mesh: hostile input for FUZZ_S seconds, faults, churn, gRPC for GRPC_S seconds, CA rotations
	SEED=$(SEED) FUZZ_S=$(FUZZ_S) $(NODE_TEST) mesh-agent/hostile.real.test.ts
	SEED=$(SEED) FAULTS_S=60 $(NODE_TEST) mesh-agent/faults.heavy.real.test.ts
	SOAK_S=600 $(NODE_TEST) mesh-agent/soak.heavy.real.test.ts
	SOAK_S=$(GRPC_S) $(NODE_TEST) mesh-agent/grpc.heavy.real.test.ts
	LARGE_MB=1024 $(NODE_TEST) mesh-agent/large.heavy.real.test.ts
	ROTATION_S=180 LEAF_S=10 $(NODE_TEST) e2e/scenarios/security/certificates/rotation.real.test.ts

soak-chainfire: setup build ## Run long tests of the embedded store: hostile input for FUZZ_S seconds, 200 kills, 5,000 histories compared with etcd
	SEED=$(SEED) FUZZ_S=$(FUZZ_S) $(NODE_TEST) src/chainfire/hostile.integration.test.ts
	KILLS=200 $(NODE_TEST) src/chainfire/kill.integration.test.ts
	SEED=$(SEED) RUNS=5000 $(NODE_TEST) src/chainfire/differential.real.test.ts
	CHECK_PERF=1 $(NODE_TEST) src/chainfire/etcdctl.real.test.ts

FAULTS ?= 40
soak-availability: setup build ## Cause FAULTS random faults on three machines, while clients write to a replicated database
	SEED=$(SEED) FAULTS=$(FAULTS) $(NODE_TEST) e2e/machines/databases/availability-network.failover.real.test.ts

demo: build ## Run the demo on this machine alone, as any user, with nothing installed
	node e2e/demo/dev.ts

demo-cluster: setup build ## Run the demo on three nodes, with a 3-member etcd, Docker and Caddy
	node e2e/demo/cluster.ts

bench: setup build ## Compare with other products; BENCH='--write' updates docs/performance.md, BENCH='--help' lists the options
	@e2e/setup.sh bench-mesh
	@e2e/conda.sh
	node bench/main.ts $(BENCH)

bench-mesh: $(validators) ## Compare the mesh agent with HAProxy, nginx, stunnel and Caddy; BENCH='--help' lists the options
	@e2e/setup.sh bench-mesh
	node bench/mesh/main.ts $(BENCH)

generate: node_modules/.setup ## Regenerate types and docs from schemas/ and etcd's .proto files, and the schemas of operations
	node schemas/generators/generate.ts
	@$(MAKE) --no-print-directory $(validators)
	node schemas/generators/etcd-messages.ts
	node schemas/generators/docs.ts
	node schemas/generators/cli.ts

format: $(validators) ## Format the sources
	biome format --write .

clean: ## Remove all generated files
	rm -rf node_modules docs/.site/node_modules docs/.site/.work dist bench/out coverage .work
