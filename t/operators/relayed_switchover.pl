# SPDX-License-Identifier: PostgreSQL
#
# Any member accepts a switchover request, so an operator needs no login on the primary.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaWire;
use Test::More;

my $cluster = PgHaCluster->new;
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
$cluster->sql('london', 'CREATE ROLE visitor');
$cluster->poll('paris', q{SELECT count(*) FROM pg_roles WHERE rolname = 'visitor'}, 1, 'paris has the role');

sub error_of { return ($cluster->try_sql('paris', $_[0]))[2]; }
like(error_of('SET ROLE visitor; SELECT ha_request_switchover()'), qr/42501/, 'an ordinary role is refused');
like(error_of(q{SELECT ha_request_switchover('oslo')}), qr/oslo/, 'an unknown target is refused');
$cluster->sql('london', q{SELECT ha_fence('rome', 'a test')});
like(error_of(q{SELECT ha_request_switchover('rome')}), qr/fenced/, "the primary's refusal is passed back");
$cluster->sql('london', q{SELECT ha_unfence('rome')});

$cluster->wait_whole;
$cluster->sql('paris', 'SELECT pg_wal_replay_pause()');
$cluster->poll('london', q{SELECT reasons FROM ha_fitness WHERE name = 'paris'}, qr/replay_paused/, 'paris has paused');
$ctl->says(1, qr/paris has paused replay/, "a standby with paused replay is no successor: switchover @$_",
    'switchover', @$_, '-d', $ctl->conninfo) for [qw(--to paris --dry-run)], [qw(--to paris)];
$cluster->sql('paris', 'SELECT pg_wal_replay_resume()');
is($cluster->wait_whole, 'london', 'no refused request has changed the primary');

# The WAL writer flushes only the full pages of this record, so no standby can replay up to the flushed position.
my $flushed = $cluster->sql('london', 'SELECT pg_current_wal_flush_lsn()');
my $open = PgHaWire->new($cluster->node('london')->{port})
    ->must('BEGIN', q{SELECT pg_logical_emit_message(false, 'test', repeat('x', 30000))});
$cluster->poll('london', "SELECT pg_current_wal_flush_lsn() - '$flushed' > 20000", 't', 'a part of it is flushed');

# Members still replicate from it.
PgHaCluster::write_file($cluster->data('london') . '/pg_hba.conf', "host replication all 127.0.0.1/32 trust\n");
kill 'HUP', $cluster->postmaster('london');
$cluster->until_true(60, 'london rejects logins', sub { ($cluster->try_sql('london', 'SELECT 1'))[2] =~ /pg_hba/ });
$ctl->says(0, qr/^rome is the primary.*a standby passes the request on/s, 'pg_hactl switchover asks a standby',
    qw(switchover --to rome -d), $ctl->conninfo(qw(paris rome)));
is($cluster->wait_primary(qw(paris rome)), 'rome', 'the target is the primary');
done_testing();
