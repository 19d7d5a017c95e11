# SPDX-License-Identifier: PostgreSQL
#
# A new primary can use the unlogged sequences that it has replayed, whichever minor release it runs. A rolling restart
# empties unlogged tables only with consent, because a restart of plain PostgreSQL keeps their rows.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaWal qw(kill_primary_for);
use Test::More;

my $cluster = PgHaCluster->new(settings => "allow_in_place_tablespaces = on\n");
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;

$cluster->sql('london', 'CREATE UNLOGGED TABLE carts (id serial); CREATE UNLOGGED TABLE empty ()');
$cluster->poll('paris', q{SELECT to_regclass('empty')}, 'empty', 'paris has replayed the tables');
kill_primary_for($cluster, 'london', 'paris', 'rome');
$cluster->wait_primary('paris');
$cluster->poll('paris', 'SELECT ha_is_primary()', 't', 'paris takes over');
my (undef, $out, $error) = $cluster->try_sql('paris', 'INSERT INTO carts DEFAULT VALUES RETURNING id');
like("$out$error", qr/\A1$/m, 'the sequence of an unlogged table works after a failover');
$cluster->start('london');
$cluster->wait_whole;

sub restart {
    my ($via, @more) = @_;
    return (qw(restart --rolling -d), $ctl->conninfo($via), @more);
}

# Only the primary restarts, after a switchover.
sub require_restart {
    my ($name) = @_;
    $cluster->sql($name, $_) for 'ALTER SYSTEM SET max_files_per_process = 900', 'SELECT pg_reload_conf()';
    return $cluster->poll($name, 'SELECT count(*) FROM pg_settings WHERE pending_restart', 1, "$name needs a restart");
}

require_restart('paris');
$cluster->sql('paris', 'INSERT INTO carts VALUES (7)');
$ctl->says(1, qr/would empty the unlogged tables \(postgres: public[.]carts\).*--accept-unlogged-loss/s,
    'a rolling restart refuses to lose rows', restart('paris'));
$ctl->says(1, qr/would empty the unlogged tables/, '... also on a standby, which cannot see them', restart('rome'));
is(($cluster->try_sql('paris', 'SELECT max(id) FROM carts'))[1] =~ s/\n//r, 7, '... and they stay');
$ctl->says(0, qr/done: 1 restarted/, 'their loss can be accepted', restart('paris', '--accept-unlogged-loss'));

my $primary = $cluster->wait_whole;
require_restart($primary);
$ctl->says(0, qr/done: 1 restarted/, 'empty tables need no consent', restart($primary));

# -- only a database with an init fork gets a login
$primary = $cluster->wait_whole;
$cluster->sql($primary, $_) for 'CREATE DATABASE plain', 'CREATE ROLE visitor LOGIN IN ROLE ha_operator',
    'ALTER DATABASE plain SET session_preload_libraries = missing', 'DROP TABLE carts, empty',
    q{CREATE TABLESPACE other LOCATION ''}, 'CREATE UNLOGGED TABLE far () TABLESPACE other';
my @dry_run = (qw(switchover --dry-run -d), $ctl->conninfo($primary));
$ctl->comes_to_say(0, qr/unlogged tables \(postgres: public[.]far\)/,
    'a table in a tablespace is found, and a database without unlogged tables is not opened', @dry_run);
$dry_run[-1] .= ' user=visitor';
$ctl->comes_to_say(0, qr/unlogged tables \(plain: any, .*; postgres: public[.]far\)/,
    'a role that may not list files tries each database', @dry_run);
done_testing();
