# Each target installs its dependencies into .venv, unless they are already there.
PYTHON ?= python3
VENV := .venv
UV := $(VENV)/bin/python locks/uv.py
INSTALL := $(UV) pip install --quiet --python $(VENV) --no-deps
INSTALL_LOCKED := $(INSTALL) --require-hashes -r
PROJECT := pyproject.toml hatch_build.py Makefile $(wildcard proto/gig/v1/*.proto)
WEB_TOOLS := $(VENV)/web-tools/node_modules/.bin
BIOME := $(WEB_TOOLS)/biome
TSC := $(WEB_TOOLS)/tsc
# .ci/run passes the options that record and rerun failed tests.
PYTEST := $(VENV)/bin/pytest $(PYTEST_OPTIONS)
LOCK := $(UV) pip compile --quiet --universal --python-version $(shell cat .python-version) --generate-hashes --no-header $(UPGRADE)
# Packages are not byte-compiled during installation, so let Python cache the bytecode on first import.
unexport PYTHONDONTWRITEBYTECODE

CHECKS := check-types check-web check-style check-imports check-schema check-effort check-reference

.PHONY: run install test test-critical test-system test-system-parallel test-system-alone test-servers test-pages \
	test-slow coverage docs reference dashboards messages setup setup-system format check $(CHECKS) check-wheel audit \
	lock clean

run: $(VENV)/.demo
	@$(VENV)/bin/gig demo

# Install the server and everything that `gig init` needs: PostgreSQL, Prometheus and the map libraries.
install: $(VENV)/.demo
	@echo "Next, run: source $(VENV)/bin/activate && gig init ~/my-market"

# Run the fast tests with small inputs. These need no server subprocess, browser or real-time waits.
test: setup
	$(PYTEST)

# Run the privacy, collusion, erasure and snapshot tests with full-size inputs (see tests/sizes.py).
test-critical: setup
	$(PYTEST) --full -m "sized and critical"

# Only test-slow runs these system tests, because Ray and VROOM are extra downloads and calibration takes minutes.
SLOW := tests/system/cluster/test_ray.py tests/system/research/test_calibrated_city.py \
	tests/system/examples/test_route_baselines.py
# Cluster load tests run on their own, because a worker process starved of CPU by other tests would be treated as dead.
ALONE := tests/system/cluster/test_under_load.py

# Run the tests that start servers and browsers. Tests are skipped if they need a missing Chromium, Prometheus,
# PgBouncer or nginx installation.
test-system:
	@$(MAKE) --no-print-directory --keep-going --jobs 1 test-system-parallel test-system-alone

# test-servers leaves out the web pages.
test-servers: EXCEPT := tests/system/pages
test-system-parallel test-servers: setup $(VENV)/.nats $(VENV)/.maplibre
	$(PYTEST) --durations=30 tests/system $(addprefix --ignore=,$(SLOW) $(ALONE) $(EXCEPT))

test-system-alone: setup $(VENV)/.nats
	$(PYTEST) --durations=5 -n 0 $(ALONE)

# Run only the system tests of the web pages.
test-pages: setup $(VENV)/.maplibre
	$(PYTEST) --durations=30 tests/system/pages

# Run everything that CI omits: fresh seeds, the largest inputs, Ray, VROOM and calibration. Do this before a release.
test-slow: setup-system
	$(VENV)/bin/python -m tests.soak
	$(VENV)/bin/pytest --slow -m sized
	$(VENV)/bin/pytest --slow -m sized tests/system $(SLOW:%=--ignore %)
	$(VENV)/bin/pytest --slow -n 0 $(SLOW)

# Generate the Grafana dashboard JSON from services/metrics/boards.
dashboards: setup
	$(VENV)/bin/python -m services.metrics.grafana
	$(VENV)/bin/python -m services.metrics.kubernetes

# Update the .po files from the source code, and list missing translations.
messages: setup
	$(VENV)/bin/python -m dispatcher.languages.extraction

# Report test coverage for geo, ratings, matching, payments, pricing and the ledger, including uncovered lines.
coverage: setup
	$(VENV)/bin/pytest --full --cov --cov-report=term-missing tests/geo tests/ratings tests/matching \
		tests/dispatcher tests/money tests/services/worker tests/load_tests/simulation

# Build the documentation site in build/site. Warnings and broken links fail the build.
docs: setup
	$(VENV)/bin/python -m docs.site

# Generate the two pages of the reference that are committed: the measures and the error reasons.
reference: setup
	$(VENV)/bin/python -m docs.site.committed

# Install the development and research dependencies.
setup: $(VENV)/.ready

# Also install NATS, Ray and VROOM, so that every test in tests/system can run.
setup-system: $(VENV)/.system

$(VENV)/.uv: locks/uv.lock locks/create_venv.py .python-version
	@$(PYTHON) locks/create_venv.py $(VENV)
	@$(VENV)/bin/pip install --quiet --disable-pip-version-check --require-hashes -r locks/uv.lock
	@touch $@

# Install the packages in the given lock file, the Manhattan dataset, the project itself, PostgreSQL and Prometheus.
define install
	@$(INSTALL_LOCKED) $(1)
	@$(INSTALL_LOCKED) locks/data.lock || echo "Could not install the Manhattan dataset, so the demo will use a generated city."
	@$(INSTALL) --no-build-isolation --reinstall --editable .
	@$(VENV)/bin/gig postgres install >/dev/null || $(VENV)/bin/gig postgres find
	@$(VENV)/bin/gig observe --install >/dev/null || echo "Could not install Prometheus, so the dashboards will have no charts. To retry, run: $(VENV)/bin/gig observe --install"
endef

$(VENV)/.demo: locks/demo.lock locks/data.lock $(PROJECT) | $(VENV)/.uv
	@echo "Installing the server and the demo into $(VENV)."
	$(call install,locks/demo.lock)
	@touch $@

$(VENV)/.ready: locks/dev.lock locks/data.lock $(PROJECT) | $(VENV)/.uv
	@echo "Installing gig-dispatch and its development and research tools into $(VENV)."
	$(call install,locks/dev.lock)
	@touch $(VENV)/.demo $@

$(VENV)/.nats: | $(VENV)/.ready
	@$(VENV)/bin/gig nats install >/dev/null || $(VENV)/bin/gig nats find
	@touch $@

$(VENV)/.maplibre: services/local/maplibre.py | $(VENV)/.ready
	@$(VENV)/bin/gig maplibre install >/dev/null
	@touch $@

$(VENV)/.web-tools: .ci/web-tools/package.json .ci/web-tools/package-lock.json | $(VENV)/.uv
	@echo "Installing Biome and TypeScript into $(VENV), to check JavaScript and CSS."
	@cp -R .ci/web-tools $(VENV)
	@npm ci --prefix $(VENV)/web-tools --ignore-scripts --no-audit --no-fund --loglevel error
	@touch $@

$(VENV)/.system: locks/system.lock $(VENV)/.ready $(VENV)/.nats
	@echo "Installing Ray and VROOM into $(VENV)."
	@$(INSTALL_LOCKED) locks/system.lock
	@touch $@

# Format Python, JavaScript and CSS.
format: setup $(VENV)/.web-tools
	$(VENV)/bin/ruff format .
	$(BIOME) check --write

# Generate the web apps' API types from the OpenAPI document.
build/web/contract.d.ts: services/edge/connect/openapi.py $(VENV)/.ready $(VENV)/.web-tools
	@mkdir -p $(@D)
	$(VENV)/bin/python -c 'import sys; from services.edge.connect.openapi import build_document; sys.stdout.buffer.write(build_document())' \
		> $(@D)/openapi.json
	$(WEB_TOOLS)/openapi-typescript $(@D)/openapi.json --root-types --root-types-no-schema-prefix --output $@

# Lint and type-check the web apps. The service worker is checked separately because it has different globals.
check-web: build/web/contract.d.ts
	$(BIOME) check --error-on-warnings
	$(TSC) --project jsconfig.json
	$(TSC) --project .ci/web-tools/service-worker.json

# Run the CI checks other than the tests.
check: $(CHECKS)

check-style: setup
	$(VENV)/bin/ruff check .
	$(VENV)/bin/ruff format --check .

check-types: setup
	$(VENV)/bin/mypy

check-imports: setup
	$(VENV)/bin/lint-imports --no-cache

check-schema: setup
	$(VENV)/bin/buf lint gen/gig/v1/contract.binpb --path gig
	$(VENV)/bin/buf breaking gen/gig/v1/contract.binpb --path gig --against .ci/released-contract.binpb.gz \
		--exclude-path gig/v1/snapshot.proto,gig/v1/bus.proto,gig/v1/page_service.proto

check-effort: setup
	$(VENV)/bin/python -m tests.effort

check-reference: setup
	$(VENV)/bin/python -m docs.site.committed --check

# Check that the server and client work when installed outside the checkout.
check-wheel: setup
	.ci/wheel

# Scan the locked dependencies for known vulnerabilities. Requires access to the vulnerability database.
audit: setup
	$(VENV)/bin/python -m venv --without-pip .venv-audit
	$(UV) pip install --quiet --python .venv-audit --require-hashes --no-deps -r locks/audit.lock
	.venv-audit/bin/pip-audit --strict --progress-spinner off --require-hashes --disable-pip -r locks/dev.lock \
		-r locks/system.lock
	$(VENV)/bin/python .ci/audit_javascript.py

# Write the lock files. To move to the latest releases, run: make lock UPGRADE=--upgrade
lock: $(VENV)/.uv
	$(LOCK) --extra gym --extra postgres --extra research --extra roads --extra tracing --group dev --group docs \
		pyproject.toml -o locks/dev.lock
	$(LOCK) -c locks/dev.lock --extra charts --extra postgres --extra roads --group build --group demo \
		pyproject.toml -o locks/demo.lock
	$(LOCK) --group uv -o locks/uv.lock
	$(LOCK) -c locks/dev.lock --group conda -o locks/conda.lock
	$(LOCK) -c locks/dev.lock --group system -o locks/system.lock
	$(LOCK) -c locks/dev.lock --extra tracing --extra charts pyproject.toml -o locks/image.lock
	$(LOCK) -c locks/dev.lock --group build -o locks/build.lock
	printf 'pip-audit>=2.9\n' | $(LOCK) - -o locks/audit.lock
	npm install --prefix .ci/web-tools --package-lock-only --no-audit --no-fund

clean:
	rm -rf $(VENV) $(VENV)-python .venv-audit .cache .ci/pending gen build dist .hypothesis .mypy_cache .pytest_cache .ruff_cache
