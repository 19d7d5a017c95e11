# make, make install, make installcheck: as every PGXS extension.
# The module is src/server linked with the archives that CMake builds (core, os, member, driver, net, routing, web, http), so
# server, simulator and tests run the same object code.
BUILD      ?= build
# One name for each file, or what depends on it is not seen.
override BUILD := $(subst ^,,$(subst ^$(CURDIR)/,,^$(BUILD)))
EXTENSION   = pg_ha
DATA        = $(patsubst %,extension/pg_ha--%.sql,2.0 1.0--1.2 1.1--1.2 1.2--1.3 1.3--1.4 1.4--1.5 1.5--1.6 1.6--2.0)
MODULE_big  = pg_ha
SCRIPTS_built = $(BUILD)/pg_ha_rejoin $(BUILD)/pg_ha_webhook $(BUILD)/pg_hactl
SERVER      = $(wildcard src/server/*.cpp src/server/*/*.cpp src/server/routed/*/*.cpp)
# The files of a room are compiled as one, as in CMakeLists.txt.
ALONE       = $(patsubst src/server/%.cpp,%,$(wildcard src/server/*.cpp))
ROOMS       = $(sort $(patsubst src/server/%/,%,$(dir $(wildcard src/server/*/*.cpp))))
OBJS        = $(patsubst %,$(BUILD)/server/%.o,$(ROOMS) $(ALONE))
REGRESS     = $(patsubst sql/%.sql,%,$(wildcard sql/*.sql))
TAP_TESTS   = 1
override with_llvm = no

ARCHIVES    = $(BUILD)/libpg_ha_http.a $(BUILD)/libpg_ha_web.a $(BUILD)/libpg_ha_routing.a $(BUILD)/libpg_ha_net.a $(BUILD)/libpg_ha_driver.a $(BUILD)/libpg_ha_member.a $(BUILD)/libpg_ha_core.a $(BUILD)/libpg_ha_os.a

PG_CPPFLAGS = -Isrc/server -I$(BUILD)/include/http -I$(BUILD)/include/web -I$(BUILD)/include/routing -I$(BUILD)/include/net -I$(BUILD)/include/driver -I$(BUILD)/include/member -I$(BUILD)/include/core -I$(BUILD)/include/os
# For libpq-fe.h.  Its directory may have the pg_config.h of another major version, so it comes last.
PG_CPPFLAGS += -idirafter $(includedir)
# A PostgreSQL without translations makes macros of the names in libintl.h, which libstdc++ includes: it has to come first.
PG_CXXFLAGS = -include libintl.h -std=c++23 -O2 -g1 -Wall -Wextra -Wno-register -Wno-unused-parameter -MMD -MP
# exports.map hides our symbols, so the compiler may inline them.
PG_CXXFLAGS += -fno-semantic-interposition
# Debian 13 passes its C flags in COPT.
PG_CXXFLAGS += $(filter-out -Werror=implicit-function-declaration,$(COPT))
# The unoptimized build of scripts/demo and scripts/test has its module in its own directory, and is never installed.
IS_QUICK   := $(shell grep -sx CMAKE_BUILD_TYPE:STRING=Quick $(BUILD)/CMakeCache.txt)
ifneq ($(IS_QUICK),)
PG_CXXFLAGS += -O0 -g0
ifneq ($(filter all% install% pg_ha.so,$(or $(MAKECMDGOALS),all)),)
$(error $(BUILD) is not optimized, and must not be installed; leave out BUILD)
endif
endif
# The server may have loaded an older C++ library, through ICU or LLVM, so the module contains its own.
SHLIB_LINK  = $(ARCHIVES) -lprotobuf-lite $(libpq) -lssl -lcrypto -l:libstdc++.a -lm -Wl,--version-script=src/server/exports.map

PG_CONFIG  ?= pg_config
PGXS       := $(shell $(PG_CONFIG) --pgxs)
include $(PGXS)
# The compilers of the archives.  PGXS names those that built PostgreSQL, which may be older, or missing.
CC  = gcc
CXX = g++
# Options of the compiler that built PostgreSQL, which an older one does not know.
override CXXFLAGS := $(filter-out -fexcess-precision=standard,$(CXXFLAGS))
override CFLAGS := $(filter-out -Wmissing-variable-declarations,$(CFLAGS))
# As in CMakeLists.txt.
CCACHE     := $(if $(shell command -v ccache),CCACHE_BASEDIR=$(CURDIR) CCACHE_NOHASHDIR=1 ccache)
COMPILE.cc  = $(CCACHE) $(CXX) $(CXXFLAGS) $(CPPFLAGS) -c

# PGXS would look for the programs in a subdirectory of bin.
.PHONY: uninstall-programs
uninstall: uninstall-programs
uninstall-programs:
	rm -f $(addprefix '$(DESTDIR)$(bindir)'/,$(notdir $(SCRIPTS_built)))

.PHONY: archives programs
archives: $(BUILD)/build.ninja
	cmake --build $(BUILD) --target pg_ha_core pg_ha_os pg_ha_member pg_ha_driver pg_ha_net pg_ha_routing pg_ha_web pg_ha_http

# After the archives, because two runs of Ninja must not share a directory.
programs: archives
	cmake --build $(BUILD) --target rejoin webhook cli

$(BUILD)/build.ninja:
	cmake -S . -B $(BUILD) -G Ninja

$(ARCHIVES): archives
$(SCRIPTS_built): programs
$(shlib): $(ARCHIVES)
$(OBJS): | archives
-include $(OBJS:.o=.d)

# It prints a count as Ninja does, which scripts/lib/lib.sh shows as the progress.
define compile_counted
@mkdir -p $(@D)
@echo '[$(eval COMPILED += $@)$(words $(COMPILED))/$(words $(OBJS))] $@'
$(COMPILE.cc) -o $@ $<
endef
$(ALONE:%=$(BUILD)/server/%.o): $(BUILD)/server/%.o: src/server/%.cpp
	$(compile_counted)
$(ROOMS:%=$(BUILD)/server/%.o): %.o: %.cpp
	$(compile_counted)

# Written again only when a file has come or gone.
ROOM_SOURCES = $(ROOMS:%=$(BUILD)/server/%.cpp)
$(ROOM_SOURCES): $(BUILD)/server/%.cpp: FORCE
	@mkdir -p $(@D)
	@printf '#include "%s"\n' $(patsubst src/server/%,%,$(filter src/server/$*/%,$(SERVER))) >$@.new
	@cmp -s $@.new $@ && rm $@.new || mv $@.new $@
.PHONY: FORCE

# What was compiled with the headers of another PostgreSQL is compiled again; their dates need not tell.
HEADERS = $(BUILD)/headers-of-$(VERSION)
$(OBJS): $(HEADERS)
$(HEADERS):
	@mkdir -p $(BUILD)
	@rm -f $(BUILD)/headers-of-*
	@touch $@

include dev.mk
