# Every target installs and builds what it needs; `make up` alone works on a fresh checkout with Node and npm.
# What stands behind ## is the line of `make help`.
SHELL := /bin/bash
BASE_PORT ?= 7401
NODE ?= node
STORAGE ?= local

.PHONY: help up demo lab test test-slow build install lint format unit oracle sim mutants chaos bench bench-files bench-clients bench-webdav bench-failover bench-scale bench-stores explore clean

.DEFAULT_GOAL := help

help: ## these lines
	@sed -nE 's/^([a-z-]+):[^#]*## (.*)/\1\t\2/p' $(MAKEFILE_LIST) | while IFS=$$'\t' read -r name text; do \
		printf '  make %-15s %s\n' "$$name" "$$text"; done

node_modules/.package-lock.json: package.json package-lock.json
	npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
	@touch $@

install: node_modules/.package-lock.json ## the packages of the lockfile

build: install ## generated code and JavaScript
	@npm run --silent build

up: build ## three nodes on loopback, until Ctrl-C; BASE_PORT=7401
	@$(NODE) bin/holdfast.js up --base-port $(BASE_PORT)

demo: build ## a failover story on real files, every claim checked
	@$(NODE) bin/holdfast.js demo

lab: build ## three hosts in network namespaces on shared storage, as root; STORAGE=local|ceph|gluster|nfs
	@STORAGE="$(STORAGE)" $(NODE) dist/test/lab/main.js

lint: build ## linter, formatter and house rules, without changing anything
	npm run --silent lint

format: install ## formats the sources
	npm run --silent format

test: build ## the fast tier: lint, in-process tests, one real failover; ONLY=area,...
	@ONLY="$(ONLY)" $(NODE) dist/test/runner/main.js fast

test-slow: build ## the slow tier: real processes, clients and storage, simulations; ONLY=area,...
	@ONLY="$(ONLY)" $(NODE) dist/test/runner/main.js slow

unit: build ## the in-process tests in one process, without lint
	npx mocha

oracle: build ## the consensus core against etcd's own test files; DIR=folder JSON=file
	@DIR="$(DIR)" JSON="$(JSON)" $(NODE) dist/test/oracle/main.js

explore: build ## small groups, exhaustively; JSON=file
	@JSON="$(JSON)" $(NODE) dist/test/explore/main.js

sim: build ## the whole cluster in virtual time; SEED=n, SEEDS=n or a-b, SECONDS=n JSON=file
	@SEED="$(SEED)" SEEDS="$(SEEDS)" SECONDS_MAX="$(SECONDS)" JSON="$(JSON)" $(NODE) dist/test/simulation/main.js

mutants: build ## planted bugs, each of which the simulator must find; MUTANT=name JSON=file
	@JSON="$(JSON)" MUTANT="$(MUTANT)" $(NODE) dist/test/simulation/mutants-main.js

chaos: build ## real processes, killed, stopped and cut off; SECONDS=n SEED=n FENCE=command|copies STORE=journal|rocksdb|mixed JSON=file
	@SECONDS_MAX="$(SECONDS)" SEED="$(SEED)" JSON="$(JSON)" FENCE="$(FENCE)" STORE="$(STORE)" $(NODE) dist/test/chaos/main.js

bench: build ## durable operations a second, beside etcd, and whole files, beside Samba; JSON=file
	@JSON="$(JSON)" $(NODE) dist/bench/main.js
	@$(NODE) dist/bench/files/main.js

bench-files: build ## files, beside Samba; ONLY=large,folder,smb,windows,listing,kernel,ceph ROUNDS=n MARKDOWN=file JSON=file
	@ONLY="$(ONLY)" ROUNDS="$(ROUNDS)" JSON="$(JSON)" MARKDOWN="$(MARKDOWN)" $(NODE) dist/bench/files/main.js

bench-clients: build ## many SMB clients, and CPU time per operation; ONLY=cost|clients CLIENTS=n FILES=n MARKDOWN=file
	@ONLY="$(ONLY)" CLIENTS="$(CLIENTS)" FILES="$(FILES)" MARKDOWN="$(MARKDOWN)" $(NODE) dist/bench/clients.js

bench-webdav: build ## WebDAV beside Apache's mod_dav; ROUNDS=n MEGABYTES=n MARKDOWN=file
	@ROUNDS="$(ROUNDS)" MEGABYTES="$(MEGABYTES)" MARKDOWN="$(MARKDOWN)" $(NODE) dist/bench/webdav/main.js

bench-failover: build ## how long clients wait; KILLS=n MOVES=n CALM=n ONLY=name JSON=file
	@JSON="$(JSON)" KILLS="$(KILLS)" MOVES="$(MOVES)" CALM="$(CALM)" ONLY="$(ONLY)" MARKDOWN="$(MARKDOWN)" \
		$(NODE) dist/bench/failover/main.js

bench-scale: build ## a million handles; ONLY=state|live|snapshot|restart JSON=file
	@JSON="$(JSON)" $(NODE) --expose-gc --max-old-space-size=8000 dist/bench/scale/main.js

bench-stores: build ## the journal beside RocksDB; ROUNDS=n DIR=folder MARKDOWN=file
	@ROUNDS="$(ROUNDS)" DIR="$(DIR)" MARKDOWN="$(MARKDOWN)" $(NODE) dist/bench/stores.js

clean: ## removes what was built and generated
	rm -rf dist src/gen
