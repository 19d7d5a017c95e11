# Builds everything that needs no PostgreSQL server headers: core, driver, net, simulator, unit tests.
# The server module is built by the Makefile (PGXS) and links the very same archives.
# One folder is one target; its sources are the folder's *.cpp, so no list can drift.
if(CMAKE_VERSION VERSION_LESS 4.4)
  message(FATAL_ERROR "pg_ha needs CMake 4.4, and this is ${CMAKE_VERSION}. scripts/toolchain installs it.")
endif()
cmake_minimum_required(VERSION 4.4)
project(pg_ha LANGUAGES CXX)

# Clang compiles only the sanitized tests and the fuzzer, with GCC's C++ library.
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
  message(FATAL_ERROR "pg_ha needs GCC 16, and this is ${CMAKE_CXX_COMPILER_VERSION}. scripts/toolchain installs it.")
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # there are none, and CMake makes no unity build of files that it scans
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1") # enough for a backtrace; all of -g takes the compiler a quarter longer
add_compile_options(-Wall -Wextra -Werror=return-type -Werror=switch)

# The build type of scripts/demo and of the basic tier of scripts/test.
set(CMAKE_CXX_FLAGS_QUICK "-O0 -g0")
if(CMAKE_BUILD_TYPE STREQUAL Quick)
  foreach(component witness router)
    install(CODE [[message(FATAL_ERROR "This build is not optimized, and must not be installed.")]] COMPONENT ${component})
  endforeach()
endif()

# With ccache, a second clone or build directory reuses the objects of the first.
find_program(ccache ccache)
if(ccache AND NOT DEFINED CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1
    CCACHE_SLOPPINESS=pch_defines,time_macros ${ccache})
  # ccache cannot tell what "c++" is, and would then make a precompiled header again for each new modification time.
  if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
    list(INSERT CMAKE_CXX_COMPILER_LAUNCHER 1 CCACHE_COMPILERTYPE=gcc)
  endif()
endif()

# Several files of a folder are compiled as one: their headers cost more than they do.  So a name has one meaning in its folder.
option(CMAKE_UNITY_BUILD "Compile several files as one; scripts/compile-commands turns it off" ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0 CACHE STRING "Files in one unit; 0 means a whole folder")
set(CMAKE_UNITY_BUILD_RELOCATABLE ON) # or __FILE__ would name the clone, and ccache would miss

# CMake would also search its own directory, and conda-forge's has libraries that do not fit this system.
set(CMAKE_SYSTEM_PREFIX_PATH /usr/local /usr /)
find_package(Threads REQUIRED)
find_package(OpenSSL 3 REQUIRED)
option(Protobuf_USE_STATIC_LIBS "Link protobuf statically, so that a witness host needs only libc and OpenSSL" ON)
find_package(Protobuf REQUIRED)
find_library(program_options_library NAMES libboost_program_options.a boost_program_options REQUIRED)
find_package(GTest)
if(NOT GTest_FOUND) # the programs build without it, and a unit test then fails to compile
  add_library(GTest::gtest INTERFACE IMPORTED)
  add_library(GTest::gtest_main INTERFACE IMPORTED)
endif()

# The dependency rule, by include paths: a target sees "folder/x.hpp" only of the folders it may use.
#   {core, os} <- driver <- net <- {server, witness};   driver <- sim;   driver <- client <- {rejoin, cli};   net <- cli;
#   core <- http <- server;   {core, os} <- member <- {server, rejoin, cli}
function(pg_ha_folder name)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/${name}/*.cpp)
  list(FILTER sources EXCLUDE REGEX "/main\\.cpp$")
  set(include_root ${CMAKE_BINARY_DIR}/include/${name})
  file(MAKE_DIRECTORY ${include_root})
  file(CREATE_LINK ${CMAKE_SOURCE_DIR}/src/${name} ${include_root}/${name} SYMBOLIC)
  add_library(pg_ha_${name} STATIC ${sources} ${ARGN})
  target_include_directories(pg_ha_${name} PUBLIC ${include_root})
endfunction()

function(pg_ha_tests name)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/${name}/tests/*.cpp)
  if(sources)
    add_executable(${name}_tests ${sources})
    target_link_libraries(${name}_tests pg_ha_${name} GTest::gtest GTest::gtest_main Threads::Threads)
    target_compile_definitions(${name}_tests PRIVATE PG_HA_SOURCE_DIR=".")
    target_compile_options(${name}_tests PRIVATE -O0 -Wno-subobject-linkage) # fixtures of a file, seen in a unity build
    add_test(NAME ${name} COMMAND ${name}_tests)
  endif()
endfunction()

enable_testing()

pg_ha_folder(core)

pg_ha_folder(os)
set_target_properties(pg_ha_os PROPERTIES UNITY_BUILD OFF) # the server and the witness link only the parts that they use

pg_ha_folder(member)
target_link_libraries(pg_ha_member PUBLIC pg_ha_core pg_ha_os)

set(generated ${CMAKE_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${generated})
add_custom_command(
  OUTPUT ${generated}/wire.pb.cc ${generated}/wire.pb.h
  COMMAND protobuf::protoc --cpp_out=${generated} -I${CMAKE_SOURCE_DIR}/src/driver ${CMAKE_SOURCE_DIR}/src/driver/wire.proto
  DEPENDS ${CMAKE_SOURCE_DIR}/src/driver/wire.proto)
add_custom_target(generated_headers DEPENDS ${generated}/wire.pb.h) # for scripts/compile-commands
pg_ha_folder(driver ${generated}/wire.pb.cc)
target_include_directories(pg_ha_driver SYSTEM PUBLIC ${generated}) # net's handshake is in wire.proto too
target_link_libraries(pg_ha_driver PUBLIC pg_ha_core pg_ha_os protobuf::libprotobuf-lite)

pg_ha_folder(net)
target_link_libraries(pg_ha_net PUBLIC pg_ha_driver OpenSSL::SSL OpenSSL::Crypto Threads::Threads)
target_compile_definitions(pg_ha_net PRIVATE BOOST_ASIO_NO_DEPRECATED)
target_compile_options(pg_ha_net PRIVATE -Wno-subobject-linkage) # what is private to a file, seen in a unity build

# HTTP responses and the text of metrics, for the server module, the router and pg_hactl.
pg_ha_folder(web)
pg_ha_tests(web)

# What the server module answers over HTTP.  A witness host needs none of it.
find_path(json_include nlohmann/json.hpp)
if(json_include)
  include(src/http/page.cmake)
  pg_ha_folder(http ${generated}/page.cpp)
  target_include_directories(pg_ha_http SYSTEM PRIVATE ${json_include})
  target_link_libraries(pg_ha_http PUBLIC pg_ha_core pg_ha_web OpenSSL::SSL OpenSSL::Crypto)
  target_compile_definitions(pg_ha_http PRIVATE BOOST_ASIO_NO_DEPRECATED)
  pg_ha_tests(http)
endif()

# A voter without PostgreSQL; `make install-witness`.
pg_ha_folder(witness)
target_link_libraries(pg_ha_witness PUBLIC pg_ha_net ${program_options_library})
add_executable(witness src/witness/main.cpp)
set_target_properties(witness PROPERTIES OUTPUT_NAME pg_ha_witness)
target_link_libraries(witness pg_ha_witness)
if(Protobuf_USE_STATIC_LIBS)
  target_link_options(witness PRIVATE -static-libgcc)
endif()
target_link_options(witness PRIVATE -Wl,--gc-sections -Wl,-z,relro,-z,now)
include(GNUInstallDirs)
configure_file(src/witness/pg_ha_witness.service.in pg_ha_witness.service @ONLY)
install(TARGETS witness RUNTIME COMPONENT witness)
install(FILES src/witness/pg_ha_witness.conf DESTINATION share/doc/pg_ha COMPONENT witness)
install(FILES ${CMAKE_BINARY_DIR}/pg_ha_witness.service DESTINATION lib/systemd/system COMPONENT witness)

# What the router and the server send each other.
pg_ha_folder(routing)
target_link_libraries(pg_ha_routing PUBLIC pg_ha_os OpenSSL::SSL OpenSSL::Crypto)

# One address for applications; `make install-router`.
find_library(libidn_library idn)
if(libidn_library)
  file(GLOB router_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/router/*/*.cpp)
  list(FILTER router_sources EXCLUDE REGEX "/src/router/(tests|sim)/")
  pg_ha_folder(router ${router_sources})
  target_link_libraries(pg_ha_router PUBLIC pg_ha_routing pg_ha_net pg_ha_web ${libidn_library} ${program_options_library})
  target_compile_options(pg_ha_router PRIVATE -Wno-subobject-linkage)
  set_target_properties(pg_ha_router PROPERTIES POSITION_INDEPENDENT_CODE OFF) # GCC inlines less in code for a library
  target_compile_options(pg_ha_router PRIVATE -fPIE -fno-plt)
  add_executable(router src/router/main.cpp)
  set_target_properties(router PROPERTIES OUTPUT_NAME pg_ha_router)
  target_link_libraries(router pg_ha_router)
  target_link_options(router PRIVATE -Wl,--as-needed -Wl,--gc-sections -Wl,-z,relro,-z,now)
  pg_ha_tests(router)
  file(GLOB router_sim_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/router/sim/*.cpp)
  add_executable(router_sim ${router_sim_sources})
  target_link_libraries(router_sim pg_ha_router)
  target_compile_options(router_sim PRIVATE -Wno-subobject-linkage)
  add_test(NAME router_sim COMMAND router_sim --seeds 1000)
  set_tests_properties(router_sim PROPERTIES LABELS simulation)
  # The same with the bugs of src/router/sim/injected_bugs.hpp, for `make planted`.
  add_library(router_injected STATIC EXCLUDE_FROM_ALL ${router_sources})
  target_link_libraries(router_injected PUBLIC pg_ha_routing pg_ha_net pg_ha_web ${libidn_library} ${program_options_library})
  target_include_directories(router_injected PUBLIC ${CMAKE_BINARY_DIR}/include/router)
  target_compile_definitions(router_injected PUBLIC PG_HA_INJECTS_BUGS)
  target_compile_options(router_injected PUBLIC -O1 -Wno-subobject-linkage)
  add_executable(router_sim_injected EXCLUDE_FROM_ALL ${router_sim_sources})
  target_link_libraries(router_sim_injected router_injected)
  # For t/pool/threads.pl.  Only the router's own code runs on several threads.
  add_executable(router_tsan EXCLUDE_FROM_ALL src/router/main.cpp)
  get_target_property(router_sources pg_ha_router SOURCES)
  target_sources(router_tsan PRIVATE ${router_sources})
  target_link_libraries(router_tsan pg_ha_router -fsanitize=thread)
  target_compile_options(router_tsan PRIVATE -O0 -w -fsanitize=thread)
  install(TARGETS router RUNTIME COMPONENT router)
  install(FILES src/router/systemd/pg_ha_router.default DESTINATION share/doc/pg_ha COMPONENT router)
  foreach(unit pg_ha_router.service pg_ha_router@.service)
    configure_file(src/router/systemd/pg_ha_router.service.in ${unit} @ONLY)
    install(FILES ${CMAKE_BINARY_DIR}/${unit} DESTINATION lib/systemd/system COMPONENT router)
  endforeach()
endif()

pg_ha_folder(sim)
target_link_libraries(pg_ha_sim PUBLIC pg_ha_driver)
add_executable(sim src/sim/main.cpp)
target_link_libraries(sim pg_ha_sim)

# The same with defects that can be planted (src/core/planted.hpp): core and driver for the simulator's
# `make planted` and for the server module of `make planted-module`, which nothing installs.
foreach(folder core driver)
  file(GLOB folder_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/${folder}/*.cpp)
  set_source_files_properties(${folder_sources} PROPERTIES UNITY_GROUP ${folder})
  list(APPEND planted_sources ${folder_sources})
endforeach()
add_library(pg_ha_planted STATIC EXCLUDE_FROM_ALL ${planted_sources} ${generated}/wire.pb.cc)
set_source_files_properties(${generated}/wire.pb.cc PROPERTIES UNITY_GROUP driver)
set_target_properties(pg_ha_planted PROPERTIES UNITY_BUILD_MODE GROUP)
target_compile_definitions(pg_ha_planted PUBLIC PG_HA_PLANTED)
foreach(folder core driver)
  target_include_directories(pg_ha_planted PUBLIC ${CMAKE_BINARY_DIR}/include/${folder})
endforeach()
target_include_directories(pg_ha_planted SYSTEM PUBLIC ${generated})
target_link_libraries(pg_ha_planted PUBLIC pg_ha_os protobuf::libprotobuf-lite)
file(GLOB sim_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/sim/*.cpp)
add_executable(sim_planted EXCLUDE_FROM_ALL ${sim_sources})
target_include_directories(sim_planted PRIVATE ${CMAKE_BINARY_DIR}/include/sim)
target_link_libraries(sim_planted pg_ha_planted Threads::Threads)

# Every connectivity graph of a few nodes; not in ctest, since it takes minutes.
file(GLOB worlds_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/sim/worlds/*.cpp)
add_executable(worlds EXCLUDE_FROM_ALL ${worlds_sources})
target_link_libraries(worlds pg_ha_driver Threads::Threads)

# The helper that rewinds a diverged server; it talks to the primary through libpq.
find_path(libpq_include libpq-fe.h PATH_SUFFIXES postgresql)
find_library(libpq_library pq)
if(libpq_include AND libpq_library AND json_include)
  pg_ha_folder(client)
  target_link_libraries(pg_ha_client PUBLIC pg_ha_driver ${libpq_library})
  target_include_directories(pg_ha_client SYSTEM PUBLIC ${libpq_include})

  pg_ha_folder(rejoin)
  target_link_libraries(pg_ha_rejoin PUBLIC pg_ha_client pg_ha_member OpenSSL::Crypto)
  target_include_directories(pg_ha_rejoin SYSTEM PUBLIC ${json_include})
  add_executable(rejoin src/rejoin/main.cpp)
  set_target_properties(rejoin PROPERTIES OUTPUT_NAME pg_ha_rejoin)
  target_link_libraries(rejoin pg_ha_rejoin)
  pg_ha_tests(rejoin)

  # pg_hactl: the command line.
  pg_ha_folder(cli)
  # Each subfolder is one unity file, so a new subcommand or subfolder needs no line here.
  file(GLOB cli_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/cli/*/*.cpp)
  list(FILTER cli_sources EXCLUDE REGEX "/src/cli/tests/")
  target_sources(pg_ha_cli PRIVATE ${cli_sources})
  set_target_properties(pg_ha_cli PROPERTIES UNITY_BUILD_MODE GROUP)
  foreach(source ${cli_sources})
    string(REGEX REPLACE ".*/([^/]+)/[^/]+$" "\\1" subfolder ${source})
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${subfolder})
  endforeach()
  target_link_libraries(pg_ha_cli PUBLIC pg_ha_client pg_ha_member pg_ha_net pg_ha_routing pg_ha_http ${program_options_library})
  target_link_libraries(pg_ha_cli PUBLIC archive) # decompresses archived WAL
  target_link_libraries(pg_ha_cli PUBLIC absl_time absl_time_zone)
  target_compile_options(pg_ha_cli PUBLIC -Wno-cpp) # Debian's Abseil includes the former header <ciso646>
  target_include_directories(pg_ha_cli SYSTEM PUBLIC ${json_include})
  # Each unit would spend about a third of its time on these.  Only GCC's precompiled headers work with ccache as they are.
  if(CMAKE_UNITY_BUILD AND CMAKE_CXX_COMPILER_ID STREQUAL GNU)
    target_precompile_headers(pg_ha_cli PRIVATE <algorithm> <chrono> <filesystem> <fstream> <iostream> <set> <sstream>
      <variant> <nlohmann/json.hpp>)
  endif()
  add_executable(cli src/cli/main.cpp)
  set_target_properties(cli PROPERTIES OUTPUT_NAME pg_hactl)
  target_link_libraries(cli pg_ha_cli)
  target_link_options(cli PRIVATE -Wl,--as-needed)
  pg_ha_tests(cli)
  # The same with the bugs of src/cli/backup/injected_bugs.hpp. The linker prefers these objects to the archive's.
  list(FILTER cli_sources INCLUDE REGEX "/src/cli/backup/")
  add_executable(pg_hactl_planted EXCLUDE_FROM_ALL src/cli/main.cpp ${cli_sources})
  set_target_properties(pg_hactl_planted PROPERTIES UNITY_BUILD_MODE GROUP)
  target_compile_definitions(pg_hactl_planted PRIVATE PG_HA_PLANTED_BACKUP)
  target_compile_options(pg_hactl_planted PRIVATE -O0 -g0)
  target_link_libraries(pg_hactl_planted pg_ha_cli)
  # It has a directory of its own, because it puts stand-ins for postgres and pgbackrest beside itself.
  add_executable(wal_copy_tests src/cli/backup/tests/wal_copy_test.cpp)
  set_target_properties(wal_copy_tests PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/wal_copy)
  target_link_libraries(wal_copy_tests pg_ha_cli GTest::gtest GTest::gtest_main Threads::Threads)
  target_compile_definitions(wal_copy_tests PRIVATE PG_HA_SOURCE_DIR=".")
  target_compile_options(wal_copy_tests PRIVATE -O0)
  add_test(NAME wal_copy COMMAND wal_copy_tests)
endif()

# The helper that sends webhooks, so that the server need not load libcurl.
find_path(libcurl_include curl/curl.h)
find_library(libcurl_library curl)
if(libcurl_include AND libcurl_library)
  pg_ha_folder(webhook)
  target_link_libraries(pg_ha_webhook PUBLIC pg_ha_os ${libcurl_library})
  target_include_directories(pg_ha_webhook SYSTEM PUBLIC ${libcurl_include})
  add_executable(webhook src/webhook/main.cpp)
  set_target_properties(webhook PROPERTIES OUTPUT_NAME pg_ha_webhook)
  target_link_libraries(webhook pg_ha_webhook)
  pg_ha_tests(webhook)
else()
  add_custom_target(webhook COMMAND echo "pg_ha_webhook needs the headers of libcurl (libcurl4-openssl-dev, libcurl-devel)." COMMAND false VERBATIM)
  set_target_properties(webhook PROPERTIES EXCLUDE_FROM_ALL ON)
endif()

# Gossip of up to 1,000 members, real core and driver over a fake network. Its tests also plant defects.
file(GLOB gossip_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/sim/gossip/*.cpp)
add_executable(gossip_scale EXCLUDE_FROM_ALL ${gossip_sources})
target_link_libraries(gossip_scale pg_ha_driver)
list(FILTER gossip_sources EXCLUDE REGEX "/main\\.cpp$")
add_executable(gossip_scale_tests ${gossip_sources} src/sim/gossip/tests/scale_test.cpp)
target_include_directories(gossip_scale_tests PRIVATE ${CMAKE_BINARY_DIR}/include/sim)
target_link_libraries(gossip_scale_tests pg_ha_planted GTest::gtest GTest::gtest_main Threads::Threads)
add_test(NAME gossip_scale COMMAND gossip_scale_tests)

# What the rule that learns the lease costs in a year, beside others.
add_executable(lease_cost src/sim/lease/main.cpp)
target_include_directories(lease_cost PRIVATE ${CMAKE_BINARY_DIR}/include/sim)
target_link_libraries(lease_cost pg_ha_core)
add_test(NAME lease_cost COMMAND lease_cost)

foreach(folder core os member driver net routing witness sim)
  pg_ha_tests(${folder})
endforeach()
# Those of net mostly wait, so they run in four parts at a time.  The longest begin first.
foreach(part RANGE 1 3)
  add_test(NAME net_${part} COMMAND net_tests)
  set_tests_properties(net_${part} PROPERTIES COST 10 ENVIRONMENT "GTEST_TOTAL_SHARDS=4;GTEST_SHARD_INDEX=${part}")
endforeach()
set_tests_properties(net PROPERTIES COST 10 ENVIRONMENT "GTEST_TOTAL_SHARDS=4;GTEST_SHARD_INDEX=0")
# Those of member fork for each file operation. In one part, they come close to the time limit.
foreach(part RANGE 1 2)
  add_test(NAME member_${part} COMMAND member_tests)
  set_tests_properties(member_${part} PROPERTIES COST 15 ENVIRONMENT "GTEST_TOTAL_SHARDS=3;GTEST_SHARD_INDEX=${part}")
endforeach()
set_tests_properties(member PROPERTIES COST 15 ENVIRONMENT "GTEST_TOTAL_SHARDS=3;GTEST_SHARD_INDEX=0")
add_test(NAME core_1 COMMAND core_tests)
set_tests_properties(core PROPERTIES COST 20 ENVIRONMENT "GTEST_TOTAL_SHARDS=2;GTEST_SHARD_INDEX=0")
set_tests_properties(core_1 PROPERTIES COST 20 ENVIRONMENT "GTEST_TOTAL_SHARDS=2;GTEST_SHARD_INDEX=1")
add_test(NAME sim_1 COMMAND sim_tests)
set_tests_properties(sim PROPERTIES COST 20 ENVIRONMENT "GTEST_TOTAL_SHARDS=2;GTEST_SHARD_INDEX=0")
set_tests_properties(sim_1 PROPERTIES COST 20 ENVIRONMENT "GTEST_TOTAL_SHARDS=2;GTEST_SHARD_INDEX=1")
# These simulate whole clusters, which takes too long under the sanitizers.
set_tests_properties(sim sim_1 gossip_scale lease_cost PROPERTIES LABELS simulation)
target_compile_options(sim_tests PRIVATE -O1) # it runs for long, with whatever inline functions the tests were compiled with

# The parts of the server's probes that need no PostgreSQL.
file(GLOB probes_tests_sources CONFIGURE_DEPENDS src/server/probes/tests/*.cpp)
foreach(part connection_probes flush_meter listen_overflows postmaster_watch process_state schema_comparison sockets storage)
  list(APPEND probes_tests_sources src/server/probes/${part}.cpp)
endforeach()
add_executable(probes_tests ${probes_tests_sources})
target_include_directories(probes_tests PRIVATE src/server)
target_link_libraries(probes_tests pg_ha_driver GTest::gtest GTest::gtest_main Threads::Threads)
target_compile_options(probes_tests PRIVATE -O0 -Wno-subobject-linkage)
add_test(NAME probes COMMAND probes_tests)

# The same for the cluster-wide configuration.
file(GLOB config_tests_sources CONFIGURE_DEPENDS src/server/config/tests/*.cpp)
foreach(part blocks content lines replace_file rules)
  list(APPEND config_tests_sources src/server/config/${part}.cpp)
endforeach()
add_executable(config_tests ${config_tests_sources})
target_include_directories(config_tests PRIVATE src/server)
target_link_libraries(config_tests pg_ha_driver GTest::gtest GTest::gtest_main Threads::Threads)
target_compile_options(config_tests PRIVATE -O0 -Wno-subobject-linkage)
add_test(NAME config COMMAND config_tests)

# The same for the backup schedule.
add_executable(schedule_tests src/server/backup/tests/schedule_test.cpp src/server/backup/problems.cpp
  src/server/backup/runs.cpp src/server/backup/schedule.cpp)
target_include_directories(schedule_tests PRIVATE src/server)
target_link_libraries(schedule_tests pg_ha_driver pg_ha_member GTest::gtest GTest::gtest_main Threads::Threads)
target_compile_options(schedule_tests PRIVATE -O0)
add_test(NAME schedule COMMAND schedule_tests)

# All that reads strangers' bytes: what was ever found runs as a test; scripts/fuzz looks for more, with clang.
if(TARGET pg_ha_cli AND TARGET pg_ha_http AND TARGET pg_ha_router)
  add_library(fuzz_parsers STATIC test/fuzz/parsers.cpp)
  target_link_libraries(fuzz_parsers PUBLIC pg_ha_cli pg_ha_rejoin pg_ha_http pg_ha_router pg_ha_witness)
  add_executable(fuzz_corpus test/fuzz/corpus.cpp)
  target_link_libraries(fuzz_corpus fuzz_parsers)
  add_test(NAME fuzz_corpus COMMAND fuzz_corpus ${CMAKE_SOURCE_DIR}/test/fuzz/corpus)
  add_executable(fuzzer EXCLUDE_FROM_ALL test/fuzz/fuzzer.cpp)
  target_link_libraries(fuzzer fuzz_parsers -fsanitize=fuzzer)
endif()

find_program(promtool promtool)
if(promtool)
  add_test(NAME alerts COMMAND ${promtool} test rules ${CMAKE_SOURCE_DIR}/contrib/prometheus/pg_ha.rules_test.yml)
  add_test(NAME host_alerts COMMAND ${promtool} test rules ${CMAKE_SOURCE_DIR}/contrib/prometheus/pg_ha_hosts.rules_test.yml)
  add_test(NAME router_alerts COMMAND ${promtool} test rules ${CMAKE_SOURCE_DIR}/contrib/prometheus/pg_ha_router.rules_test.yml)
endif()

# PG_HA_SOURCE_DIR is relative, so that the tests' objects are the same in each clone.
get_property(tests DIRECTORY PROPERTY TESTS)
set_tests_properties(${tests} PROPERTIES WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})

# The independent ledger of scripts/demo, t/ and the benchmarks.
if(libpq_include AND libpq_library)
  file(GLOB ledger_sources CONFIGURE_DEPENDS test/ledger/*.cpp)
  add_executable(ledger ${ledger_sources})
  target_include_directories(ledger SYSTEM PRIVATE ${libpq_include})
  target_link_libraries(ledger ${libpq_library})
  add_executable(ask test/helpers/ask.cpp) # of the TAP tests
  target_include_directories(ask SYSTEM PRIVATE ${libpq_include})
  target_link_libraries(ask ${libpq_library})
  add_executable(crowd test/helpers/crowd.cpp) # of scripts/bench scale
  target_include_directories(crowd SYSTEM PRIVATE ${libpq_include})
  target_link_libraries(crowd ${libpq_library})
  add_executable(pool_client test/bench/pool_client.cpp) # of scripts/bench split
  target_include_directories(pool_client SYSTEM PRIVATE ${libpq_include})
  target_link_libraries(pool_client ${libpq_library})
endif()

# Preloaded into servers by files of t/ and by scripts/soak chaos.
add_library(slow_flush MODULE test/helpers/slow_flush.cpp)
add_library(wrong_clock MODULE test/helpers/wrong_clock.cpp)
add_library(broken_host MODULE test/helpers/broken_host.cpp)
add_library(crash_point MODULE test/helpers/crash_point.cpp)
add_library(boot_id MODULE test/helpers/boot_id.cpp)
add_library(other_collation MODULE test/helpers/other_collation.cpp)
set_target_properties(slow_flush wrong_clock broken_host crash_point boot_id other_collation PROPERTIES PREFIX "")
add_executable(slow_link test/helpers/slow_link.cpp) # of scripts/soak chaos and scripts/soak calm

# Only so that scripts/compile-commands knows the server's sources; never built here.
execute_process(COMMAND pg_config --includedir-server OUTPUT_VARIABLE pg_include OUTPUT_STRIP_TRAILING_WHITESPACE)
file(GLOB server_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/server/*.cpp ${CMAKE_SOURCE_DIR}/src/server/*/*.cpp
  ${CMAKE_SOURCE_DIR}/src/server/routed/*/*.cpp
  ${CMAKE_SOURCE_DIR}/test/helpers/*_module.cpp ${CMAKE_SOURCE_DIR}/test/helpers/older_server.cpp)
if(server_sources AND pg_include AND json_include)
  add_library(server_for_tools OBJECT EXCLUDE_FROM_ALL ${server_sources})
  target_include_directories(server_for_tools PRIVATE ${CMAKE_SOURCE_DIR}/src/server)
  target_include_directories(server_for_tools SYSTEM PRIVATE ${pg_include} ${libpq_include})
  target_compile_options(server_for_tools PRIVATE "SHELL:-include libintl.h" -Wno-register -Wno-unused-parameter) # as in the Makefile
  target_link_libraries(server_for_tools pg_ha_member pg_ha_net pg_ha_routing pg_ha_http)
endif()

# These mostly wait for servers and other programs.  With -Og they compile in half the time that -O2 takes.
string(TOUPPER "${CMAKE_BUILD_TYPE}" build_type)
if("${CMAKE_CXX_FLAGS} ${CMAKE_CXX_FLAGS_${build_type}}" MATCHES "-O[23]")
  foreach(target pg_ha_cli cli pg_ha_member pg_ha_client pg_ha_rejoin rejoin pg_ha_webhook pg_ha_witness witness)
    if(TARGET ${target})
      target_compile_options(${target} PRIVATE -Og)
    endif()
  endforeach()
endif()

# What the basic tier of scripts/test runs, besides the unit tests.
add_custom_target(basic_programs)
foreach(target pg_ha_http cli rejoin webhook router witness sim router_sim ledger ask slow_link
    slow_flush wrong_clock broken_host crash_point boot_id other_collation)
  if(TARGET ${target})
    add_dependencies(basic_programs ${target})
  endif()
endforeach()

# scripts/test builds the default targets in two parts: unit_tests with the sanitizers, and programs without them.
get_property(targets DIRECTORY PROPERTY BUILDSYSTEM_TARGETS)
add_custom_target(unit_tests)
add_custom_target(programs)
foreach(target ${targets})
  get_target_property(excluded ${target} EXCLUDE_FROM_ALL)
  if(excluded)
    continue()
  elseif(target MATCHES "_tests$|^fuzz_" AND NOT target MATCHES "^(sim|gossip_scale)_tests$")
    add_dependencies(unit_tests ${target})
  else()
    add_dependencies(programs ${target})
  endif()
endforeach()

# What gets installed contains GCC's C++ library, because a host's own may be older. That copy stays hidden from the
# host's libraries, which load theirs. std::format also needs a function that the libgcc_s of Debian 12 lacks.
foreach(program witness router rejoin cli webhook pg_hactl_planted)
  if(TARGET ${program})
    get_target_property(type ${program} TYPE)
    if(type STREQUAL EXECUTABLE)
      target_link_options(${program} PRIVATE -static-libstdc++ -Wl,--exclude-libs,ALL -Wl,-u,__extendbfsf2 -lgcc)
    endif()
  endif()
endforeach()
