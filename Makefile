# Every target installs and builds what it needs; `make up` alone works on a fresh checkout with Node and npm.
# The text after ## is the line of `make help`.
SHELL := /bin/bash
BASE_PORT ?= 7401
NODE ?= node
STORAGE ?= local

.PHONY: help up demo lab lab-kubernetes hosts deb test test-slow test-soak build install lint format unit oracle sim mutants chaos figures bench bench-locks bench-files bench-clients bench-webdav bench-failover bench-peers bench-scale bench-nfs-scale bench-keys bench-load bench-routing bench-run bench-reference bench-stores budget explore release survey-bugs survey-seeds survey-figures record picture clean

.DEFAULT_GOAL := help

help: ## list the targets
	@sed -nE 's/^([a-z-]+):[^#]*## (.*)/\1\t\2/p' $(MAKEFILE_LIST) | while IFS=$$'\t' read -r name text; do \
		printf '  make %-15s %s\n' "$$name" "$$text"; done

node_modules/.package-lock.json: package.json package-lock.json
	npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
	@touch $@

install: node_modules/.package-lock.json ## install the packages of the lockfile

build: install ## generate code and compile
	@npm run --silent build

up: build ## start three nodes on loopback, until Ctrl-C; BASE_PORT=7401, NFS=1
	@$(NODE) bin/holdfast.js up --base-port $(BASE_PORT) $(if $(filter-out 0,$(NFS)),--nfs)

demo: build ## run a failover demonstration on real files, and verify each step
	@$(NODE) bin/holdfast.js demo

lab: build ## start three hosts in network namespaces on shared storage, as root; STORAGE=local|ceph|gluster|nfs
	@STORAGE="$(STORAGE)" $(NODE) dist/test/lab/main.js

hosts: build ## boot empty hosts with systemd and an operator's machine, to try deploy, as root; COUNT=3
	@COUNT="$(COUNT)" $(NODE) dist/test/lab/empty-hosts.js

lab-kubernetes: build ## start a Kubernetes of three nodes in namespaces, to try the Helm chart, as root
	@$(NODE) dist/test/lab/kubernetes/main.js

deb: build ## build the Debian package, with the Node.js that runs the build; NODE=path
	@$(NODE) scripts/deb/main.mjs

lint: build ## run the linter, formatter and house rules, without changing anything
	npm run --silent lint

format: install ## format the sources, and wrap the pages
	npm run --silent format
	$(NODE) scripts/wrap-prose.mjs

test: build ## run the fast tier: lint, in-process tests, one real failover; ONLY=area,...
	@ONLY="$(ONLY)" $(NODE) dist/test/runner/main.js fast

test-slow: build ## run the slow tier: real processes, clients and storage, simulations; ONLY=area,... PART=k/n
	@ONLY="$(ONLY)" PART="$(PART)" $(NODE) dist/test/runner/main.js slow

test-soak: build ## run the soak tier, which CI does not: repetitions, long runs, new seeds; MINUTES=n for new seeds alone, ONLY=area,...
	@ONLY="$(ONLY)" MINUTES="$(MINUTES)" $(NODE) dist/test/runner/main.js soak

unit: build ## run the in-process tests in one process, without lint
	npx mocha

oracle: build ## test the Raft core against etcd's own test files; DIR=directory JSON=file
	@DIR="$(DIR)" JSON="$(JSON)" $(NODE) dist/test/oracle/main.js

explore: build ## model-check small Raft groups exhaustively; JSON=file
	@JSON="$(JSON)" $(NODE) dist/test/explore/main.js

sim: build ## simulate the whole cluster in virtual time; SEED=n, SEEDS=n or a-b, SECONDS=n JSON=file
	@SEED="$(SEED)" SEEDS="$(SEEDS)" SECONDS_MAX="$(SECONDS)" JSON="$(JSON)" $(NODE) dist/test/simulation/main.js

mutants: build ## check that the simulator finds each planted bug; MUTANT=name JSON=file
	@JSON="$(JSON)" MUTANT="$(MUTANT)" $(NODE) dist/test/simulation/mutants-main.js

chaos: build ## kill, suspend and partition real processes; SECONDS=n SEED=n FENCE=command|copies STORE=journal|rocksdb|mixed JSON=file
	@SECONDS_MAX="$(SECONDS)" SEED="$(SEED)" JSON="$(JSON)" FENCE="$(FENCE)" STORE="$(STORE)" $(NODE) dist/test/chaos/main.js

figures: build ## measure every table of the manual and write it there, as root on an idle machine; ONLY=section,...
	@ONLY="$(ONLY)" $(NODE) dist/bench/figures.js

bench: build ## measure durable operations per second and named locks against etcd and ZooKeeper, and file throughput against Samba, as root; JSON=file
	@JSON="$(JSON)" $(NODE) dist/bench/main.js
	@$(NODE) dist/bench/locks/main.js
	@$(NODE) dist/bench/files/main.js

bench-locks: build ## measure named locks against etcd and ZooKeeper, and with many waiters and holders, as root; ONLY=rates,go,callers ROUNDS=n
	@ONLY="$(ONLY)" ROUNDS="$(ROUNDS)" $(NODE) dist/bench/locks/main.js

bench-files: build ## measure file throughput against Samba; ONLY=large,folder,smb,windows,acls,listing,kernel ROUNDS=n JSON=file
	@ONLY="$(ONLY)" ROUNDS="$(ROUNDS)" JSON="$(JSON)" $(NODE) dist/bench/files/main.js

bench-clients: build ## measure many SMB clients, and CPU time per operation; ONLY=cost|clients ROUNDS=n CLIENTS=n FILES=n
	@ONLY="$(ONLY)" ROUNDS="$(ROUNDS)" CLIENTS="$(CLIENTS)" FILES="$(FILES)" $(NODE) dist/bench/clients.js

bench-webdav: build ## measure WebDAV against Apache's mod_dav; ROUNDS=n MEGABYTES=n
	@ROUNDS="$(ROUNDS)" MEGABYTES="$(MEGABYTES)" $(NODE) dist/bench/webdav/main.js

bench-failover: build ## measure failover latency; KILLS=n MOVES=n CALM=n ONLY=name JSON=file
	@JSON="$(JSON)" KILLS="$(KILLS)" MOVES="$(MOVES)" CALM="$(CALM)" ONLY="$(ONLY)" \
		$(NODE) dist/bench/failover/main.js

bench-peers: build ## measure against Samba with CTDB and NFS-Ganesha, as root; ONLY=files,nfs,failover,same-hosts,ceiling,reclaim ROUNDS=n KILLS=n JSON=file
	@ONLY="$(ONLY)" ROUNDS="$(ROUNDS)" KILLS="$(KILLS)" JSON="$(JSON)" $(NODE) dist/bench/peers/main.js

bench-scale: build ## measure a million handles; ONLY=state|live|snapshot|restart JSON=file
	@JSON="$(JSON)" $(NODE) --expose-gc --max-old-space-size=8000 dist/bench/scale/main.js

bench-nfs-scale: build ## measure a large directory, many opens and many locks over NFS, beside a tenth of each
	@$(NODE) dist/bench/nfs-scale.js

bench-keys: build ## measure the death of a server with many resume keys, stores beside the last release, and objects beside etcd and Redis; KEYS=n ROUNDS=n
	@KEYS="$(KEYS)" ROUNDS="$(ROUNDS)" $(NODE) dist/bench/keys.js
	@ROUNDS="$(ROUNDS)" $(NODE) dist/bench/objects/main.js

bench-load: build ## measure whether one client slows the others, and costs with many keys; ONLY=name,... SCALE=0.1
	@ONLY="$(ONLY)" SCALE="$(SCALE)" $(NODE) dist/bench/load/main.js

bench-routing: build ## measure a server on route: pauses at failures, balancing, and rates beside nginx; ROUNDS=n ONLY=pauses,rates
	@ROUNDS="$(ROUNDS)" ONLY="$(ONLY)" $(NODE) dist/bench/routing/main.js

bench-run: build ## measure holdfast run: pauses at failures, rates beside nginx, and memory; ROUNDS=n ONLY=pauses,rates
	@ROUNDS="$(ROUNDS)" ONLY="$(ONLY)" $(NODE) dist/bench/run/main.js

budget: build ## count promises, trips and allocated bytes of each small-file operation; ARGS='--promises --bytes --calls'
	@$(NODE) dist/bench/budget/main.js $(ARGS)

bench-reference: build ## time the fixed job by which the figures of sizing scale to this machine
	@$(NODE) dist/bench/reference.js

bench-stores: build ## measure the journal against RocksDB; ROUNDS=n DIR=directory
	@ROUNDS="$(ROUNDS)" DIR="$(DIR)" $(NODE) dist/bench/stores.js

release: build ## run all parts of CI and the labs of what has changed, and record the fixtures, as root; goes on where it stopped; VERSION=X.Y.Z MINUTES=n AGAIN=fixtures
	@$(NODE) dist/test/release/main.js "$(VERSION)" "$(AGAIN)" "$(MINUTES)"

survey-bugs: build ## search for every planted bug, and record the commit, as root
	@$(NODE) dist/test/release/survey-main.js bugs

survey-seeds: build ## try new seeds for an hour, and record the commit, as root
	@$(NODE) dist/test/release/survey-main.js seeds

survey-figures: build ## measure every table of the manual, and record the commit, as root on an idle machine
	@$(NODE) dist/test/release/survey-main.js figures

record: build ## record the logs and files that a release writes, for the upgrade tests; RELEASE=commit ONLY=files|logs|host
	@$(NODE) dist/test/upgrade/recorder/main.js "$(RELEASE)" "$(ONLY)"

picture: build ## take the README's picture of the console after a node was killed; needs chromium; PNG=file BASE_PORT=7401
	@$(NODE) dist/test/integration/picture.js "$(or $(PNG),docs/pictures/console.png)" $(BASE_PORT)

clean: ## remove build output and generated code
	rm -rf dist src/gen
