# SPDX-License-Identifier: PostgreSQL
#
# Settings of the cluster: one command through any member changes a lease, or how many standbys a commit waits for.  It holds everywhere
# without a restart, whatever the files of a server say, also for a server that joins later and for the next primary.
# With pg_ha.zone each commit reaches another zone, so that the loss of a whole zone loses none.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use Test::More;
use Time::HiRes qw(time);

# By its files a silent primary would be waited for for a minute.
my $cluster = PgHaCluster->new(limit => 600, settings => "pg_ha.lease_duration = '60s'\npg_ha.fence_wait = '10s'\n");
my $ctl = PgHaCtl->new($cluster);
my $settings = q{SELECT string_agg(name || ' ' || coalesce(value, '-'), ', ' ORDER BY name) FROM ha_settings WHERE name !~ 'retention'};

# -- a cluster of two is told through a standby
$cluster->start_first;
$cluster->clone($_, 'london'), $cluster->start($_) for 'paris';
$cluster->wait_standby_of('paris', 'london');
is($cluster->sql('london', $settings), 'heartbeat_interval -, lease_duration 1min, min_sync_standbys -, synchronous on', 'a new cluster has what its first server said');

sub through { return ('-d', $ctl->conninfo(@_)); }
$ctl->says(0, qr{^lease_duration = 2s in the whole cluster$}, 'a shorter lease, asked of a standby', 'set', 'lease_duration=2s', through('paris'));
$ctl->says(0, qr{^min_sync_standbys = 1 in the whole cluster$}, 'commits wait for a standby', 'set', 'min_sync_standbys=1', through('paris'));
$ctl->says(0, qr{^lease_duration = 2s\n.*min_sync_standbys = 1\n}s, 'all are shown', 'set', through('paris'));

# -- what cannot work is refused and changes nothing
for (
    [ 'lease_duration', '100ms', qr{cannot change lease_duration: lease_duration can be 300 ms to 60000 ms.*^HINT}ms ],
    [ 'heartbeat_interval', '1s', qr{three heartbeats of 1000 ms do not fit into a lease of 2000 ms.*^HINT}ms ],
    [ 'min_sync_standbys', '7', qr{the cluster has 1 standby, not 7.*^HINT}ms ],
    [ 'synchronous', 'off', qr{min_sync_standbys = 1 needs synchronous commits.*^HINT}ms ],
    [ 'lease_duration', 'soon', qr{invalid value for the setting "lease_duration": "soon".*^HINT}ms ],
    [ 'work_mem', '1GB', qr{the cluster has no setting "work_mem".*^HINT}ms ],
) {
    my ($name, $value, $why) = @$_;
    $ctl->says(1, $why, "$name = $value is refused", 'set', "$name=$value", through('london'));
}
my ($status, $out, $err) = $cluster->try_sql('paris', q{SELECT ha_set('lease_duration', '5s')}, 10);
like("$out$err", qr{this server is not the primary.*Call it on "london"}s, 'a standby says where');

# -- a server that comes later, with files of its own
$cluster->clone('rome', 'london');
$cluster->start('rome');
$cluster->wait_ready('london');
my $wanted = 'heartbeat_interval -, lease_duration 2s, min_sync_standbys 1, synchronous on';
$cluster->poll($_, $settings, $wanted, "$_ goes by it") for $cluster->names;
is($cluster->sql('rome', q{SELECT own FROM ha_settings WHERE name = 'lease_duration'}), '1min', 'and shows that its own files say something else');

# -- how much WAL is kept for whom
$ctl->says(0, qr{^retention_time = 12h in the whole cluster$}, 'retention', 'set', 'retention_time=12h', through('paris'));
$cluster->poll($_, 'SELECT DISTINCT limit_time FROM ha_slots', '12:00:00', "$_ keeps WAL for so long") for $cluster->names;

# -- a frozen primary is replaced by the lease that was set
$cluster->ledger->start;
$cluster->ledger->wait(50, 'before the freeze');
my $frozen_at = time;
$cluster->freeze('london');
my $new = $cluster->wait_primary('paris', 'rome');
cmp_ok(time - $frozen_at, '<', 50, 'not only after the minute of the files');
is($cluster->sql($new, $settings), $wanted, 'the new primary keeps the settings');
$cluster->ledger->wait(50, 'on the new primary');
$cluster->thaw('london');
$new = $cluster->wait_whole;

# -- a longer one, while it runs
is($cluster->sql($new, q{SELECT ha_set('lease_duration', '30s')}), 'lease_duration = 30s in the whole cluster', 'a longer lease');
$cluster->poll($new, q{SELECT lease_left > '20 s' FROM ha_cluster}, 't', 'counts at once');

# -- by reload on the primary, as before there was ha_set()
$cluster->sql($new, $_) for 'ALTER SYSTEM SET pg_ha.min_sync_standbys = 2', 'SELECT pg_reload_conf()';
$cluster->poll($_, $settings, $wanted =~ s/standbys 1/standbys 2/r =~ s/2s/30s/r, "$_ knows of it") for $cluster->names;
$cluster->sql($new, $_) for 'ALTER SYSTEM RESET pg_ha.min_sync_standbys', 'SELECT pg_reload_conf()';
$cluster->poll($new, q{SELECT value, own FROM ha_settings WHERE name = 'min_sync_standbys'}, '|1', 'and back to the default');
$cluster->ledger->verify($new);

# -- without zones a commit returns that no server elsewhere has
$cluster->sql($new, $_) for q{SELECT ha_set('lease_duration', '1s')}, 'CREATE TABLE rows (id int)';
my $here = $cluster->wait_whole;
my ($near, $far) = grep { $_ ne $here } $cluster->names;
my $zones = 'SELECT commit_zones FROM ha_cluster';

# A commit while the far server gets no WAL: how long it takes, and whether that one has it then.
sub commit_without_far {
    my ($id) = @_;
    my $sender = $cluster->hold_stream($here, $far);
    my $begun = time;
    $cluster->sql($here, "INSERT INTO rows VALUES ($id)");
    my $took = time - $begun;
    my $found = $cluster->sql($far, "SELECT count(*) FROM rows WHERE id = $id");
    kill 'CONT', $sender;
    return ($took, $found);
}
$cluster->poll($far, "SELECT to_regclass('rows') IS NOT NULL", 't', "$far has the table");
is((commit_without_far(1))[1], 0, 'a commit returns before another place has it');
is($cluster->sql($here, $zones), '', 'and nobody says anything about zones');

# -- with zones each commit reaches the other one
my %zone = ($here => 'a', $near => 'a', $far => 'b');
for my $name (sort keys %zone) {
    $cluster->write_node_settings($name, 'pg_ha.zone' => $zone{$name});
    kill 'HUP', $cluster->postmaster($name);
}
$cluster->poll($here, $zones, '2', 'commits are in two zones');
$cluster->poll($here, q{SELECT string_agg(application_name || ' ' || sync_state, ', ' ORDER BY sync_state) FROM pg_stat_replication},
    "$near async, $far quorum", 'they wait for the other zone, not for the own');
$cluster->poll($near, q{SELECT string_agg(name || ' ' || zone, ', ' ORDER BY name) FROM ha_members}, join(', ', map { "$_ $zone{$_}" } sort keys %zone),
    'each member knows who is where');
my ($took, $found) = commit_without_far(2);
ok($found || $took > 1, 'a commit waits until the other zone has it, or is lost') or diag("$took s");
$cluster->poll($here, $zones, '2', 'it counts again');

# -- the other zone is gone: commits go on in one
$cluster->ledger->start;
$cluster->ledger->wait(50, 'in both zones');
$cluster->kill_everything($far);
$cluster->ledger->wait(50, 'though the other zone is gone');
$cluster->poll($here, $zones, '1', 'which ha_cluster says');
$cluster->start($far);
$cluster->poll($here, $zones, '2', 'in both zones again');

# -- the zone with the majority is lost: a person decides, and loses nothing
$cluster->ledger->wait(100, 'before the disaster');
$cluster->power_off($here, $near);
$cluster->until_true(20, "the lease of $here has passed", sub { ($cluster->try_sql($far, 'SELECT ha_failover()'))[2] =~ /Possible data loss/ });
$cluster->sql($far, 'SELECT ha_failover(accept_data_loss => true)');
$cluster->wait_primary($far);
$cluster->ledger->wait(50, "on $far");
$cluster->start($_) for $here, $near;
$cluster->wait_standby_of($_, $far) for $here, $near;
$cluster->poll($far, $zones, '2', 'the others are the other zone now');
$cluster->ledger->verify($far);
done_testing();
