# SPDX-License-Identifier: PostgreSQL
#
# Routine changes that clients would notice after a failover, each followed by kill -9 of the primary.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaChanges;
use PgHaRouter;
use Test::More;

my $cluster = PgHaChanges->started;

$cluster->try_change(q{An application gets a line in the primary's `pg_hba.conf` only},
    make => sub {
        $cluster->edit($_[0], 'pg_hba.conf', sub { $_ .= "host all reports 192.0.2.0/24 scram-sha-256\n" });
        $cluster->reload;
    },
    says => qr/differs from \w+ in pg_hba[.]conf \(/);

$cluster->try_change('`ALTER SYSTEM SET search_path` on the primary',
    make => sub { $cluster->alter_system($_[0], 'SET search_path = shop, public') },
    says => qr/differs from \w+ in search_path \(/);

$cluster->try_change('`ALTER SYSTEM SET work_mem` on the primary',
    make => sub { $cluster->alter_system($_[0], q{SET work_mem = '9MB'}) });

$cluster->try_change('`ALTER SYSTEM SET synchronous_commit = off`',
    make => sub { $cluster->alter_system($_[0], 'SET synchronous_commit = off') },
    says => qr/a failover can lose commits/);

PgHaRouter->new($cluster, options => [ '--key-file', $cluster->state_directory('london') . '/router/key' ]);
like($cluster->hactl(qw(config set pg_ha.routers=off)), qr/^1: .*Routers use this member/s,
    'routers cannot be turned off while they are connected');
my $key_file = $cluster->dir . '/router.key';
PgHaCluster::write_file($key_file, 'ab' x 32 . "\n");
chmod 0600, $key_file;
like($cluster->hactl(qw(config set), "pg_ha.router_key_file=$key_file"), qr/^1: .*none of the present router keys/s,
    'nor can their key be replaced');
PgHaCluster::append($key_file, PgHaCluster::read_file($cluster->state_directory('london') . '/router/key'));
like($cluster->hactl(qw(config set), "pg_ha.router_key_file=$key_file"), qr/^0: /, 'but a key can be added');
like($cluster->hactl(qw(config undo)), qr/^0: /, 'and removed');
$cluster->try_change('`pg_hactl config set ssl=off`, with routers',
    make => sub { $cluster->hactl(qw(config set ssl=off)) },
    says => qr/^1: .*Routers use this member.*HINT/s);

$cluster->try_change('`ALTER SYSTEM SET ssl = off` on all members, with routers',
    make => sub { $cluster->alter_system($_, 'SET ssl = off') for $cluster->names },
    says => qr/refuses its routers, because ssl is off/);

done_testing();
