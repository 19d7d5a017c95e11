# SPDX-License-Identifier: PostgreSQL
#
# ha_status() on each member names a fault within 15 s, and pg_hactl, HTTP and the metrics show the same verdict. The
# lag agrees with pg_stat_replication under load, and grows when a stream stalls. A busy site raises no false alert.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaCluster->new(http => 1);
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
my @live = $cluster->names;
my $verdict = q{SELECT health, writable::int, (SELECT string_agg(name || ': ' || problem, ' / ' ORDER BY name)
    FROM ha_status()) FROM ha_cluster};

sub outputs_on {
    my ($name) = @_;
    my $status = decode_json(($ctl->run('status', '--json', '-d', $ctl->conninfo($name)))[1]);
    my $page = PgHaHttp::document($cluster, $name, '/pg_ha');
    my $check = decode_json((PgHaHttp::ask($cluster, $name, '/health'))[1]);
    my $metrics = (PgHaHttp::ask($cluster, $name, '/metrics'))[1];
    return join '|', $status->{health}, $page->{health}, $check->{pg_ha}{health}, 0 + $page->{writable},
        $metrics =~ /^pg_ha_(?:healthy|writable)\{.*\} (\d)$/mg;
}

sub all_say {
    my ($health, $writable, $problems, $what) = @_;
    my $expected = join '|', ($health) x 3, $writable, $health eq 'healthy' ? 1 : 0, $writable;
    for my $name (@live) {
        $cluster->until_true(15, "$what: ha_status() on $name",
            sub { $cluster->sql($name, $verdict) =~ /^$health\|$writable\|$problems$/ });
        $cluster->until_true(15, "$what: the other outputs of $name", sub { outputs_on($name) eq $expected });
    }
    return pass($what);
}

sub set {
    my ($name, $statement) = @_;
    $cluster->sql($name, $_) for "ALTER SYSTEM $statement", 'SELECT pg_reload_conf()';
    return;
}

$cluster->poll($_, 'SELECT health FROM ha_cluster', 'healthy', "$_ has settled") for @live;
all_say('healthy', 1, '', 'a cluster without a fault');
like($cluster->sql('rome', 'SELECT successor, problems FROM ha_cluster'), qr/^(?:paris|rome)\|\{\}$/, 'a successor');

# -- under load, a heartbeat's position is megabytes old
$cluster->sql('london', <<'END');
CREATE TABLE ballast (filler text);
ALTER TABLE ballast ALTER filler SET STORAGE EXTERNAL;
CREATE TABLE samples (ours numeric, theirs numeric, health text);
END
$cluster->sql('london', <<'END');
DO $$BEGIN
    FOR i IN 1..4000 LOOP
        INSERT INTO ballast VALUES (repeat('x', 10000));
        COMMIT;
        INSERT INTO samples SELECT lag_bytes, pg_current_wal_flush_lsn() - flush_lsn, health
            FROM ha_status() JOIN pg_stat_replication ON application_name = name, ha_cluster WHERE i % 100 = 0;
    END LOOP;
END$$
END
my $median = 'percentile_disc(0.5) WITHIN GROUP (ORDER BY';
my ($ours, $theirs) = split /\|/, $cluster->sql('london', "SELECT $median ours), $median theirs) FROM samples");
cmp_ok(abs($ours - $theirs), '<', 100_000, "the lag agrees with pg_stat_replication: $ours and $theirs bytes");
is($cluster->sql('london', 'SELECT DISTINCT health FROM samples'), 'healthy', '... and the load raises no alarm');

# -- DDL of all kinds, for longer than the interval of the checks
my %last_event = map { $_ => $cluster->sql($_, 'SELECT max(number) FROM ha_events') } @live;
for (my ($end, $round) = (time + 16, 1); time < $end; $round++) {
    $cluster->sql('london', $_) for "CREATE TABLE orders$round AS SELECT generate_series(1, 1000)::text AS id",
        "CREATE INDEX CONCURRENTLY ON orders$round (id)", 'CREATE EXTENSION cube', 'CREATE DATABASE tenant',
        "ALTER DATABASE tenant SET work_mem = '${round}MB'", 'VACUUM FULL pg_extension', 'SELECT pg_reload_conf()',
        'SELECT pg_sleep(2)', 'DROP DATABASE tenant', 'DROP EXTENSION cube', "DROP TABLE orders$round";
}
is($cluster->sql($_, "SELECT code, reason FROM ha_events WHERE number > $last_event{$_}"
    . q{ AND code IN ('unfit', 'problem', 'degraded')}), '', "DDL raises no alarm on $_") for @live;

# -- streams stall
my %receiver = map { $_ => $cluster->process($_, 'walreceiver') } qw(paris rome);
kill 'STOP', $receiver{rome};
$cluster->sql('london', q{INSERT INTO ballast VALUES ('x')});
all_say('degraded', 1, qr/.*rome: has received no WAL for \d+ s/, 'one stream stalls');
$cluster->poll($_, q{SELECT lag > '5 s' AND lag_bytes > 0 FROM ha_status() WHERE name = 'rome'}, 't',
    "... and its lag grows on $_") for @live;
kill 'STOP', $receiver{paris};
isnt(($cluster->try_sql('london', q{INSERT INTO ballast VALUES ('x')}, 1))[0], 0, 'control: a commit hangs');
all_say('degraded', 0, qr/london: accepts no writes: commits have waited .*/, 'both streams stall');
kill 'CONT', values %receiver;
all_say('healthy', 1, '', 'the streams continue');

# -- the primary is read-only
set($_, 'SET default_transaction_read_only = on') for @live;
all_say('degraded', 0, qr/london: accepts no writes: default_transaction_read_only is on/, 'a read-only primary');
set('london', q{SET pg_ha.ignored_checks = 'default_transaction_read_only'});
all_say('healthy', 0, '', 'if that is deliberate, it is no problem, but still admits no write');
isnt(($cluster->try_sql('london', q{INSERT INTO ballast VALUES ('x')}))[0], 0, 'control: a write fails');
set($_, 'RESET default_transaction_read_only') for @live;

# -- maintenance mode, and another member's warning
$cluster->sql('london', 'SELECT ha_pause()');
all_say('degraded', 1, qr/london: a failover is not possible: elections are paused.*/, 'maintenance mode');
$cluster->sql('london', 'SELECT ha_resume()');
$cluster->sql('london', q{SELECT ha_config_set('work_mem', '5MB')});
$cluster->poll('rome', 'SHOW work_mem', '5MB', 'rome has the setting');
PgHaCluster::append($cluster->data('rome') . '/postgresql.auto.conf', "work_mem = '6MB'\n");
$cluster->sql('rome', 'SELECT pg_reload_conf()');
all_say('healthy', 1, qr/rome: warning: .*work_mem.*/, 'a warning is named, and a failover would still work');
set('rome', 'RESET work_mem');

# -- a member is gone
my $alerts = q{SELECT string_agg(reason, '; ' ORDER BY number) FROM ha_events WHERE code IN ('degraded', 'healthy')};
is($cluster->sql('london', $alerts), 'the cluster is healthy', 'short faults have sent no alert');
$cluster->kill_everything('rome');
@live = qw(london paris);
all_say('degraded', 1, qr/london: a failover is not possible: .*rome: is unreachable/, 'a member is gone');
is($cluster->sql('paris', q{SELECT streaming, num_nonnulls(role, term, timeline, lsn, replayed_lsn, lag_bytes, lag,
    in_recovery) FROM ha_status() WHERE name = 'rome'}), 'f|0', '... and no column has its last value');
my ($gone) = grep { $_->{name} eq 'rome' } @{ PgHaHttp::document($cluster, 'paris', '/pg_ha')->{members} };
is("@$gone{qw(role timeline lsn replayed_lsn lag_bytes replay_lag_bytes lag_ms)}", 'unknown 0 0/0 0/0 -1 -1 -1',
    '... nor has /pg_ha');
unlike((PgHaHttp::ask($cluster, 'paris', '/metrics'))[1], qr/^pg_ha_member_\w*lag_\w+\{.*member="rome"/m,
    '... nor a metric');
$cluster->until_true(90, 'the primary reports that the cluster stays degraded',
    sub { $cluster->sql('london', $alerts) =~ /; the cluster is degraded: rome is unreachable; a failover/ });
is($cluster->sql('paris', $alerts), '', 'no standby repeats the alert');

# -- the alert ends under another primary
my $sent = $cluster->sql('london', $alerts);
$cluster->sql('london', 'SELECT ha_pause()');
$cluster->start('rome');
$cluster->poll('london', 'SELECT bool_and(in_sync_set) FROM ha_members', 't', 'rome is back');
$cluster->switch_over('london', 'paris');
$cluster->wait_standby_of('london', 'paris');
$cluster->sql('paris', 'SELECT ha_resume()');
$cluster->poll('paris', $alerts, 'the cluster is healthy', 'the next primary reports the end');
$cluster->poll('london', 'SELECT health FROM ha_cluster', 'healthy', 'the former primary sees it');
is($cluster->sql('london', $alerts), $sent, '... and does not repeat it');
done_testing();
