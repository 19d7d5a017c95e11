# SPDX-License-Identifier: PostgreSQL
#
# Routine changes that affect a member's next start, each followed by kill -9 of the primary.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaChanges;
use Test::More;

my $cluster = PgHaChanges->started;

$cluster->try_change('`ALTER SYSTEM SET shared_preload_libraries` without `pg_ha`',
    make => sub { $cluster->alter_system($_[0], q{SET shared_preload_libraries = 'pg_stat_statements'}) },
    says => qr/would lack pg_ha.*HINT:  List pg_ha too/s);

$cluster->try_change('`ALTER SYSTEM RESET ALL`',
    make => sub { $cluster->alter_system($_[0], 'RESET ALL') },
    says => qr/HINT:  Reset the settings/);

$cluster->try_change('A template of `postgresql.conf` drops the library',
    make => sub { $cluster->edit($_[0], 'postgresql.conf', sub { s/^shared_preload_libraries.*//m }) },
    says => qr/would lack pg_ha/);

$cluster->try_change('`apt remove` deletes the library',
    make => sub { unlink $cluster->dir . "/lib-$_[0]/pg_ha.so" or die "unlink: $!\n" },
    says => qr/pg_ha is no longer installed/);

$cluster->try_change('`ALTER SYSTEM` preloads a library that is not installed',
    make => sub { $cluster->alter_system($_[0], 'SET shared_preload_libraries = pg_ha, nowhere') },
    says => qr/would not start again/);

$cluster->try_change('An edit leaves a syntax error in `postgresql.conf`',
    make => sub { $cluster->edit($_[0], 'postgresql.conf', sub { $_ .= "work_mem = 64 MB\n" }) },
    says => qr/error at \S+postgresql[.]conf/);

$cluster->try_change('A renewal leaves the TLS key readable for all',
    make => sub { chmod 0644, $cluster->data($_[0]) . '/server.key' },
    says => qr/would not start again/);

done_testing();
