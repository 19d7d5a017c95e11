# Developer commands, beside what PGXS gives.  `make help` lists them.
.PHONY: module unit sim planted format lint models help

MODULE_FILE = $(if $(IS_QUICK),$(BUILD)/)$(shlib)
module: $(MODULE_FILE) ## pg_ha.so, without the programs

$(BUILD)/$(shlib): $(OBJS) $(ARCHIVES)
	$(CXX) $(CXXFLAGS) -shared -o $@ $(OBJS) $(LDFLAGS) $(SHLIB_LINK)

unit: $(BUILD)/build.ninja ## unit and scenario tests; no server needed
	cmake --build $(BUILD)
	ctest --test-dir $(BUILD) --output-on-failure

SEEDS ?= 1000
sim: $(BUILD)/build.ninja ## simulate: make sim SEEDS=20000, or replay one with make sim SEED=7
	cmake --build $(BUILD) --target sim
	$(BUILD)/sim $(if $(SEED),--seed $(SEED) --verbose,--seeds $(SEEDS))

.PHONY: router-sim
router-sim: $(BUILD)/build.ninja ## the same for the router: make router-sim SEEDS=20000, or SEED=7
	cmake --build $(BUILD) --target router_sim
	$(BUILD)/router_sim $(if $(SEED),--seed $(SEED),--seeds $(SEEDS))

PLANTED_SEEDS ?= 100000
planted: $(BUILD)/build.ninja ## plants each known bug and shows how soon the simulator catches it
	cmake --build $(BUILD) --target pg_ha_core pg_ha_driver sim_planted router_sim_injected
	scripts/check-planted $(BUILD)
	$(BUILD)/sim_planted --planted --seeds $(PLANTED_SEEDS)
	$(BUILD)/router_sim_injected --injected --seeds $(PLANTED_SEEDS)

# A second module, in which the negative controls of t/ plant defects on real servers.  Nothing installs it.
# Only what can have a defect is compiled again; the rest is pg_ha.so's, and two makes must not write it at once.
PLANTED_FILES := $(shell grep -l planted $(SERVER))
PLANTED_OBJS = $(foreach unit,$(ROOMS) $(ALONE),$(if $(filter src/server/$(unit)/% src/server/$(unit).cpp,$(PLANTED_FILES)),$(BUILD)/planted/$(unit).o))
PLANTED_ALL = $(PLANTED_OBJS) $(filter-out $(PLANTED_OBJS:$(BUILD)/planted/%=$(BUILD)/server/%),$(OBJS))
PLANTED_LINK = $(BUILD)/libpg_ha_http.a $(BUILD)/libpg_ha_web.a $(BUILD)/libpg_ha_routing.a $(BUILD)/libpg_ha_net.a $(BUILD)/libpg_ha_member.a $(BUILD)/libpg_ha_planted.a $(BUILD)/libpg_ha_os.a $(filter-out $(ARCHIVES),$(SHLIB_LINK))
# -Og compiles faster, but GCC then warns of a variable in PG_TRY() that no longjmp changes.
PLANTED_FLAGS = -DPG_HA_PLANTED -Og -g0 -Wno-clobbered

.PHONY: planted-module
planted-module: programs pg_ha.so ## build/planted/pg_ha.so, the module of the negative controls
	cmake --build $(BUILD) --target pg_ha_planted
	$(MAKE) $(BUILD)/planted/pg_ha.so

$(BUILD)/planted/pg_ha.so: $(PLANTED_ALL) $(BUILD)/libpg_ha_planted.a $(BUILD)/libpg_ha_net.a $(BUILD)/libpg_ha_http.a
	$(CXX) $(CXXFLAGS) -shared -o $@ $(PLANTED_ALL) $(LDFLAGS) $(PLANTED_LINK)

$(BUILD)/planted/%.o: src/server/%.cpp
	@mkdir -p $(@D)
	$(COMPILE.cc) $(PLANTED_FLAGS) -o $@ $<
$(BUILD)/planted/%.o: $(BUILD)/server/%.cpp
	@mkdir -p $(@D)
	$(COMPILE.cc) $(PLANTED_FLAGS) -o $@ $<
-include $(PLANTED_OBJS:.o=.d)

.PHONY: worlds
worlds: $(BUILD)/build.ninja ## every graph of broken links between up to 5 nodes
	cmake --build $(BUILD) --target worlds
	$(BUILD)/worlds

.PHONY: gossip-scale
gossip-scale: $(BUILD)/build.ninja ## cost and speed of gossip among 3 to 1,000 members
	cmake --build $(BUILD) --target gossip_scale
	$(BUILD)/gossip_scale

.PHONY: lease-cost
lease-cost: $(BUILD)/build.ninja ## how long nobody can write in a year, by the rule for silent primaries; STALLS=FILE of scripts/record-stalls
	cmake --build $(BUILD) --target lease_cost
	$(if $(STALLS),,$(BUILD)/lease_cost)
	$(BUILD)/lease_cost $(or $(STALLS),$(wildcard src/sim/lease/stalls/*.txt))

.PHONY: coverage
coverage: ## lines of core and driver that unit tests and SEEDS simulated clusters reach
	SEEDS=$(SEEDS) scripts/coverage

SECONDS ?= 60
.PHONY: fuzz
fuzz: ## each parser of strangers' bytes under libFuzzer for SECONDS, PARSER=name for one; installs clang
	SECONDS_EACH=$(SECONDS) scripts/fuzz $(PARSER)

models: ## Spin models of the protocol and their planted bugs; QUICK=1 for small bounds
	BUILD=$(abspath $(BUILD)) scripts/models $(if $(QUICK),--quick)

PREFIX ?= /usr/local
.PHONY: witness install-witness
witness: $(BUILD)/build.ninja ## the voter without PostgreSQL; needs no PostgreSQL headers
	cmake --build $(BUILD) --target witness

install-witness: witness ## installs it with its systemd unit below PREFIX (/usr/local); DESTDIR works
	cmake -S . -B $(BUILD) -DCMAKE_INSTALL_PREFIX=$(PREFIX)
	DESTDIR=$(DESTDIR) cmake --install $(BUILD) --component witness --strip

.PHONY: router install-router
router: $(BUILD)/build.ninja ## one address for applications; needs libidn, and no PostgreSQL headers
	cmake --build $(BUILD) --target router

install-router: router ## installs it with its systemd units below PREFIX (/usr/local); DESTDIR works
	cmake -S . -B $(BUILD) -DCMAKE_INSTALL_PREFIX=$(PREFIX)
	DESTDIR=$(DESTDIR) cmake --install $(BUILD) --component router --strip

.PHONY: check-traces
check-traces: $(BUILD)/build.ninja ## are runs of the simulator runs of the election model, and planted bugs not?
	cmake --build $(BUILD) --target sim sim_planted
	BUILD=$(abspath $(BUILD)) scripts/check-traces

.PHONY: compile_commands.json
compile_commands.json: ## the compilation database for clangd and clang-tidy, with one entry for each source file
	scripts/compile-commands --build $(BUILD)/tools >$@

format: ## clang-format over our sources; new files are wrapped at 120 columns
	scripts/check-layout --fix

lint: $(BUILD)/build.ninja ## layout, dependency rule, exported symbols
	scripts/check-layout
	scripts/lint
	scripts/check-dependencies
	scripts/check-references
	if [ -e pg_ha.so ]; then scripts/check-exports pg_ha.so; fi

help:
	@grep -hE '^[a-z_.-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z_.-]+):.*## /\1\t/' | expand -t 12
	@echo 'scripts/bench and scripts/soak run the benchmarks and the long tests.'

# Libraries for tests and measurements of the fence; never installed.
MAGIC_FLAGS = -Wno-missing-field-initializers # for PG_MODULE_MAGIC of PostgreSQL 18, without shared/compat.hpp
FENCE_MODULE = $(BUILD)/fence_module.so
FENCE_OBJECTS = $(filter-out $(BUILD)/server/init.o, $(OBJS))
.PHONY: fence-module
fence-module: $(FENCE_MODULE) $(BUILD)/late_write_module.so $(BUILD)/stubborn_module.so $(BUILD)/other_table_module.so
$(BUILD)/late_write_module.so $(BUILD)/stubborn_module.so $(BUILD)/other_table_module.so: $(BUILD)/%.so: test/helpers/%.cpp
	$(CXX) $(CXXFLAGS) $(CPPFLAGS) $(PG_CPPFLAGS) $(PG_CXXFLAGS) $(MAGIC_FLAGS) -fPIC -shared -o $@ $<
$(FENCE_MODULE): test/helpers/fence_module.cpp $(FENCE_OBJECTS) $(ARCHIVES)
	$(CXX) $(CXXFLAGS) $(CPPFLAGS) $(PG_CPPFLAGS) $(PG_CXXFLAGS) -MF $(BUILD)/fence_module.d $(MAGIC_FLAGS) -fPIC -shared \
		-o $@ test/helpers/fence_module.cpp $(FENCE_OBJECTS) $(filter-out -Wl%,$(SHLIB_LINK))

# A library for t/members/bootstrap.pl; never installed.
.PHONY: older-server
older-server: $(BUILD)/older_server.so
$(BUILD)/older_server.so: test/helpers/older_server.cpp
	$(CXX) $(CXXFLAGS) $(CPPFLAGS) $(PG_CXXFLAGS) -MF $(BUILD)/older_server.d -Isrc/server $(MAGIC_FLAGS) -fPIC -shared -o $@ $<

# A library with a resource manager of its own, for tests of the rejoin; never installed.
.PHONY: rmgr-module
rmgr-module: $(BUILD)/rmgr_module.so
$(BUILD)/rmgr_module.so: test/helpers/rmgr_module.cpp
	$(CXX) $(CXXFLAGS) $(CPPFLAGS) $(PG_CXXFLAGS) -MF $(BUILD)/rmgr_module.d $(MAGIC_FLAGS) -fPIC -shared -o $@ $<

# A library for t/pool/oauth.pl; never installed.
.PHONY: oauth-module
oauth-module: $(BUILD)/oauth_module.so
$(BUILD)/oauth_module.so: test/helpers/oauth_module.cpp
	$(CXX) $(CXXFLAGS) $(CPPFLAGS) $(PG_CXXFLAGS) -MF $(BUILD)/oauth_module.d $(MAGIC_FLAGS) -fPIC -shared -o $@ $<

.PHONY: rejoin-sweep
rejoin-sweep: ## kills the server at 40 points of a rewind, kills and stops it at 20 of a clone; about 15 min
	PG_HA_KILL_POINTS=40 PG_HA_CLONE_POINTS=20 scripts/test --only build --tap rejoin/interrupted.pl

.PHONY: rejoin-loops
rejoin-loops: ## 30 primaries in a row lose their term and come home; about 10 min
	PG_HA_REJOIN_LOOPS=30 scripts/test --only build --tap failover/demote_loops.pl
	@grep '^# loops ' $(BUILD)/log/test-tap.log

# These, too, are compiled again for another PostgreSQL.
$(PLANTED_OBJS) $(FENCE_MODULE) $(patsubst %,$(BUILD)/%.so,late_write_module stubborn_module other_table_module older_server rmgr_module oauth_module): $(HEADERS)
