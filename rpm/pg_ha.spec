# SPDX-License-Identifier: PostgreSQL
#
# For the PostgreSQL packages of postgresql.org (PGDG), one major version at a time. docs/install.md has the commands,
# and links to what is tested. The macro cmake_options passes further options to CMake.
# The page /ui has charts only with --define 'dygraphs DIR', where DIR has dygraph.min.js and dygraph.css of dygraphs 2.2.
%{!?pgmajor: %global pgmajor 17}
%{!?pginstdir: %global pginstdir /usr/pgsql-%{pgmajor}}

Name:          pg_ha_%{pgmajor}
Version:       2.0
Release:       1%{?dist}
Summary:       High availability inside PostgreSQL %{pgmajor}
License:       PostgreSQL%{?dygraphs: AND MIT}
Source0:       pg_ha-%{version}.tar.gz
BuildRequires: abseil-cpp-devel boost-devel json-devel libarchive-devel libcurl-devel libidn-devel libpq-devel make ninja-build openssl-devel
BuildRequires: cmake >= 4.4 gcc-c++ >= 16 libstdc++-static
BuildRequires: postgresql%{pgmajor}-devel protobuf-compiler protobuf-devel protobuf-lite-devel systemd-rpm-macros
# An older minor release may lack a symbol that these headers use.
Requires:      postgresql%{pgmajor}-server >= %(%{pginstdir}/bin/pg_config --version 2>/dev/null | cut -d ' ' -f 2 | grep . || echo %{pgmajor})
# Restore tests run pg_amcheck.
Requires:      postgresql%{pgmajor}-contrib
Recommends:    pg_ha_router pgbackrest
Suggests:      curl

%description
One library, loaded by three or more servers: they elect a primary among
themselves, replace it when it dies, and refuse to acknowledge any commit
that could be lost. There is no agent, no outside store, no monitor and no
watchdog. pg_hactl shows the cluster, adds servers to it and switches over.

%package -n pg_ha_witness
Summary:       Voter without PostgreSQL for clusters of pg_ha

%description -n pg_ha_witness
Two PostgreSQL servers with pg_ha fail over like three when a third host runs
this small daemon. It votes for a primary and remembers what it voted; it
never becomes the primary, and holds no data.

%package -n pg_ha_router
Summary:       One address for the applications of a pg_ha cluster

%description -n pg_ha_router
This small daemon leads PostgreSQL clients to the primary or to a standby,
and keeps their sessions through a switchover or failover. It runs beside an
application or on each member, can pool connections, and needs no PostgreSQL.

%prep
%setup -q -n pg_ha-%{version}

%build
%set_build_flags
# Red Hat has the static libraries in packages of their own, or not at all.
cmake -S . -B build -G Ninja -DCMAKE_INSTALL_PREFIX=/usr -DProtobuf_USE_STATIC_LIBS=OFF %{?dygraphs:-DDYGRAPHS_DIR=%{dygraphs}} %{?cmake_options}
cmake --build build %{?_smp_mflags} --target witness router cli rejoin webhook pg_ha_http
make %{?_smp_mflags} PG_CONFIG=%{pginstdir}/bin/pg_config

%install
make PG_CONFIG=%{pginstdir}/bin/pg_config DESTDIR=%{buildroot} install
install -D -m 755 rpm/pg_hactl %{buildroot}%{_bindir}/pg_hactl
install -D -m 755 build/pg_ha_witness %{buildroot}%{_bindir}/pg_ha_witness
install -D -m 644 src/witness/pg_ha_witness.conf %{buildroot}%{_sysconfdir}/pg_ha_witness.conf
install -D -m 644 build/pg_ha_witness.service %{buildroot}/usr/lib/systemd/system/pg_ha_witness.service
install -D -m 755 build/pg_ha_router %{buildroot}%{_bindir}/pg_ha_router
install -D -m 644 src/router/systemd/pg_ha_router.default %{buildroot}%{_sysconfdir}/default/pg_ha_router
install -m 644 build/pg_ha_router.service build/pg_ha_router@.service %{buildroot}/usr/lib/systemd/system/
# As in PGDG's packages, each major version has a directory for its man pages.
install -d %{buildroot}%{pginstdir}/share/man/man1 %{buildroot}%{_mandir}/man8
debian/manpage build/pg_hactl 1 "looks after clusters of pg_ha" >%{buildroot}%{pginstdir}/share/man/man1/pg_hactl.1
debian/manpage build/pg_ha_witness 8 "voter without PostgreSQL for clusters of pg_ha" >%{buildroot}%{_mandir}/man8/pg_ha_witness.8
debian/manpage build/pg_ha_router 8 "one address for the applications of a pg_ha cluster" >%{buildroot}%{_mandir}/man8/pg_ha_router.8

# A running server starts the installed pg_hactl for its backups, and this one refuses a server before release 1.6.
%pre
old=$(sed -n "s/^default_version = '\(1[.][0-5]\)'/\1/p" %{pginstdir}/share/extension/pg_ha.control 2>/dev/null)
if [ -n "$old" ] && grep -qsF %{pginstdir}/lib/pg_ha.so /proc/[0-9]*/maps; then
    echo "a server on this host runs pg_ha $old, and pg_ha 2.0 works only beside 1.6 or later" >&2
    echo "HINT:  Update all members and routers to 1.6 first. Or stop all members, and start them with 2.0." >&2
    exit 1
fi

# No installation, update or removal starts or stops a server, a voter or a router.
%preun
data=$(systemctl show --property=Environment postgresql-%{pgmajor} 2>/dev/null | grep -o 'PGDATA=[^ ]*' | cut -d = -f 2)
if [ "$1" = 0 ] && grep -qsE '^[[:space:]]*shared_preload_libraries.*pg_ha' "$data"/*.conf; then
    echo "WARNING: postgresql-%{pgmajor} loads pg_ha, and will not start again. Install the package again, or see \"Uninstalling\" in docs/members.md. Never only remove the setting." >&2
fi

# With the drop-in of pg_hactl, systemd would restart a server that cannot load pg_ha without end.
# An edited drop-in belongs to the administrator. src/cli/host/local_server.cpp has the text.
%postun
file=/etc/systemd/system/postgresql-%{pgmajor}.service.d/restart.conf
if [ "$1" = 0 ] && [ "$(cat $file 2>/dev/null)" = "$(printf '[Unit]\nStartLimitIntervalSec=0\n\n[Service]\nRestart=on-failure\nRestartSec=1s')" ]; then
    rm $file
    rmdir --ignore-fail-on-non-empty "$(dirname $file)"
    systemctl daemon-reload || :
fi

%pre -n pg_ha_witness
getent passwd pg_ha_witness >/dev/null || useradd --system --user-group --no-create-home --home-dir /var/lib/pg_ha_witness pg_ha_witness

%post -n pg_ha_witness
install -d -o pg_ha_witness -g pg_ha_witness -m 0700 /var/lib/pg_ha_witness

%pre -n pg_ha_router
getent passwd pg_ha_router >/dev/null || useradd --system --user-group --no-create-home --home-dir / --shell /sbin/nologin pg_ha_router

# At a reload, a running router passes its ports and sessions to the new program.
%post -n pg_ha_router
if [ "$1" -gt 1 ] && [ -d /run/systemd/system ]; then
    systemctl daemon-reload && systemctl try-reload-or-restart pg_ha_router.service 'pg_ha_router@*.service' || :
fi

%files
%license LICENSE
%doc README.md CHANGELOG.md SECURITY.md docs contrib
%{_bindir}/pg_hactl
%{pginstdir}/bin/pg_hactl
%{pginstdir}/bin/pg_ha_rejoin
%{pginstdir}/bin/pg_ha_webhook
%{pginstdir}/lib/pg_ha.so
%{pginstdir}/share/extension/pg_ha*
%{pginstdir}/share/man/man1/pg_hactl.1*

%files -n pg_ha_router
%license LICENSE
%doc contrib/fail2ban
%{_bindir}/pg_ha_router
%{_mandir}/man8/pg_ha_router.8*
%config(noreplace) %{_sysconfdir}/default/pg_ha_router
/usr/lib/systemd/system/pg_ha_router*.service

%files -n pg_ha_witness
%license LICENSE
%{_bindir}/pg_ha_witness
%{_mandir}/man8/pg_ha_witness.8*
%config(noreplace) %{_sysconfdir}/pg_ha_witness.conf
/usr/lib/systemd/system/pg_ha_witness.service
