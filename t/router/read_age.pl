# SPDX-License-Identifier: PostgreSQL
#
# Reads have an age limit. The router, the health checks and the URI of "pg_hactl uri" all avoid a standby that is over
# it, and sessions leave that standby between transactions. A current standby keeps its reads and its sessions, also
# with an idle primary, in a change of the primary, and without one.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(uniq);
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use PgHaPool;
use PgHaRouter;
use PgHaTimeouts qw(scaled);
use PgHaWire;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaCluster->new(http => 1, limit => 900, settings => "pg_ha.lease_duration = '2s'\nautovacuum = off\n");
$cluster->start_all;
$cluster->sql('london', 'CREATE ROLE app LOGIN; CREATE ROLE watcher LOGIN IN ROLE pg_monitor; '
    . 'CREATE ROLE copier LOGIN REPLICATION; CREATE TABLE t AS SELECT 0 AS v; GRANT SELECT ON t TO app');
my $router = PgHaRouter->new($cluster);
my $hactl = PgHaCtl->new($cluster);
my ($uri) = ($hactl->run('uri', '-d', $hactl->conninfo))[1] =~ /^reads +(\S+)/m;
my $limit = 10;    # the default, in seconds

sub direct { return PgHaWire->new($cluster->node($_[0])->{port}, user => $_[1] // 'app'); }
sub routed { return PgHaWire->new($router->read_port, user => 'app'); }
sub write_row { return $cluster->sql('london', 'UPDATE t SET v = v + 1 RETURNING v') =~ /(\d+)/ ? $1 : undef; }

sub member_by_uri {
    my (undef, $out, $err) = PgHaCluster::run_command(60, "$cluster->{bindir}/psql", '-XAtc', 'SHOW pg_ha.node_name',
        "$uri&user=app&dbname=postgres");
    return "$out$err" =~ s/\n\z//r;
}

# The ways by which new reads reach this standby. Paris is the first standby of the URI.
sub ways_to_paris {
    my @sessions = map { routed() } 1 .. 4;
    return join ' ', (grep { PgHaHttp::status($cluster, 'paris', $_) == 200 } qw(/replica /read-only /readiness)),
        (grep { $_->member eq 'paris' } @sessions) ? 'router' : (), member_by_uri() eq 'paris' ? 'uri' : ();
}
my $all_ways = '/replica /read-only /readiness router uri';

# Checks until the answer is the expected one, or the time is over.
sub becomes {
    my ($check, $expected, $what) = @_;
    my ($end, $got) = time + $limit + scaled(15);
    $cluster->until_true(600, $what, sub { ($got = $check->()) eq $expected || time > $end });
    return is($got, $expected, $what);
}

# Checks for longer than the limit.
sub stays {
    my ($check, $expected, $what) = @_;
    my ($end, $got) = time + $limit + 2;
    $cluster->until_true(600, $what, sub { ($got = $check->()) ne $expected || time > $end });
    return is($got, $expected, $what);
}

sub configure {
    my ($name, %settings) = @_;
    $cluster->write_node_settings($name, %settings);
    return $cluster->sql($name, 'SELECT pg_reload_conf()');
}

sub break_stream {
    my ($name, $primary, %settings) = @_;
    configure($name, %settings, 'pg_ha.replication_conninfo' => "'user=nobody'");
    return $cluster->until_true(60, "the replication login of $name fails", sub {
        $cluster->sql($primary,
            "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = '$name'");
        return $cluster->log_text($primary) =~ /role "nobody" does not exist/ && !$cluster->streams($name, $primary);
    });
}

becomes(\&ways_to_paris, $all_ways, 'a current standby takes reads in every way');
my $on_rome = direct('rome');

# -- a broken stream, with the default limit
{
    my @routed = map { routed() } 1 .. 8;
    is(scalar(grep { $_->member eq 'paris' } @routed), 4, 'half of the routed sessions are on paris');
    my ($idle, $busy) = (direct('paris'), direct('paris')->must('BEGIN', 'TABLE t'));
    my ($endless, $report) = map { direct('paris')->must("BEGIN ISOLATION LEVEL $_", 'TABLE t') } 'READ COMMITTED',
        'REPEATABLE READ';
    break_stream('paris', 'london');
    my $value = write_row();
    becomes(\&ways_to_paris, '', 'a standby without a stream takes no reads');
    is(join(' ', uniq map { $_->value('TABLE t') } @routed), $value, 'routed sessions see the new row, and no error');
    is(member_by_uri(), 'rome', 'the URI leads to the current standby');
    like(direct('paris')->login, qr/FATAL 57P03/, 'because paris refuses an ordinary login');
    like($idle->query('TABLE t'), qr/\AFATAL 57P01/, 'an open session ends instead of reading the old row');
    is($busy->query('TABLE t; COMMIT'), '0; SELECT 1; COMMIT; ready I', 'an open transaction finishes');
    like($busy->query('BEGIN'), qr/\AFATAL 57P01/, 'and its session ends at the next one');
    becomes(sub { $endless->query('TABLE t') }, 'FATAL 57P01; closed', 'one that keeps taking snapshots does not last');
    is($report->query('TABLE t; COMMIT'), '0; SELECT 1; COMMIT; ready I', 'one with a single snapshot does');
    is(direct('paris', $_)->member, 'paris', "$_ can still log in") for qw(watcher postgres);
    my %as_member = (application_name => 'pg_ha_config');
    is(PgHaWire->new($cluster->node('paris')->{port}, %as_member, user => 'copier')->member, 'paris',
        'so can a member that validates a change of the configuration');
    like(PgHaWire->new($cluster->node('paris')->{port}, %as_member, user => 'app')->login, qr/\AFATAL 57P03/,
        'its name alone admits no client');
    is(PgHaHttp::status($cluster, 'paris', $_), 200, "paris still passes $_") for qw(/health /liveness);
    configure('paris', 'pg_ha.replication_conninfo' => "'user=nobody'", 'pg_ha.max_read_age' => 0);
    becomes(sub { direct('paris')->login }, 'ready I', 'control: without the limit, paris admits the client');
    is(direct('paris')->value('TABLE t'), 0, 'which reads the old row');
}
$limit = 4;
my %short = ('pg_ha.max_read_age' => $limit);
configure($_, %short) for $cluster->names;
becomes(\&ways_to_paris, $all_ways, 'with its stream, paris takes reads again');

# -- a standby that looks well, and lacks one row. Each fault returns the function that ends it.
my %faults = (
    'a stalled stream' => sub { my $sender = $cluster->hold_stream('london', 'paris'); sub { kill 'CONT', $sender } },
    'paused replay' => sub {
        $cluster->sql('paris', 'SELECT pg_wal_replay_pause()');
        return sub { $cluster->sql('paris', 'SELECT pg_wal_replay_resume()') };
    },
    'replay that waits for a query' => sub {
        configure('paris', %short, max_standby_streaming_delay => -1);
        my $reader = direct('paris')->must('BEGIN', 'TABLE t');
        $cluster->sql('london', 'ALTER TABLE t ALTER v SET DEFAULT 1');
        return sub { $reader->must('COMMIT') };
    },
);
my $pool = PgHaPool->new($cluster, 2);
for my $fault (sort keys %faults) {
    my @readers = map { (routed(), $pool->client(port => $pool->read_port)) } 1 .. 4;
    my $repair = $faults{$fault}->();
    write_row();
    my %answers;    # the limit passes before a router learns of that
    my $read = sub { $answers{ join '; ', $_->query('BEGIN'), $_->query('SELECT 1; COMMIT') } = 1 for @readers };
    becomes(sub { $read->(); ways_to_paris() }, '', "a standby with $fault takes no reads");
    is(join("\n", keys %answers), 'BEGIN; ready T; 1; SELECT 1; COMMIT; ready I', 'no routed reader gets an error');
    is(join(' ', uniq map { $_->member } @readers), 'rome', 'and all of them have left it');
    $cluster->poll('london', 'SELECT health, problems FROM ha_cluster',
        qr/\Adegraded.*paris (takes no reads|has received no WAL)/s, 'the status says so');
    $repair->();
    becomes(\&ways_to_paris, $all_ways, 'until it has caught up');
    $cluster->poll('london', 'SELECT health FROM ha_cluster', 'healthy', 'which makes the cluster healthy');
}

# -- a restart
$cluster->stop('paris');
$cluster->start('paris');
unlike(direct('paris')->login, qr/FATAL/, 'a current standby admits clients right after its start');
$cluster->stop('paris');
write_row();
$cluster->write_node_settings('paris', %short, 'pg_ha.replication_conninfo' => "'user=nobody'");
$cluster->start('paris');
stays(sub { direct('paris')->login =~ /FATAL (\w+)/ ? $1 : 'admitted' }, '57P03',
    'a standby that starts with old rows never shows them');
configure('paris', %short);
becomes(\&ways_to_paris, $all_ways, 'and takes reads when it has caught up');

# -- the opposite
stays(\&ways_to_paris, $all_ways, 'an idle primary makes no standby look old');
{
    my $writer = direct('london', 'postgres');
    $writer->must('BEGIN', q{SELECT pg_logical_emit_message(true, 'test', repeat('x', 100000))});
    stays(\&ways_to_paris, $all_ways, 'nor does WAL that ends inside a record');
}
stays(sub { write_row(); ways_to_paris() }, $all_ways, 'nor do steady writes');

sub reads_on_rome { return PgHaHttp::status($cluster, 'rome', '/replica') . ' ' . $on_rome->member; }
is(reads_on_rome(), '200 rome', 'the current standby has kept its session all the time');
$cluster->wait_ready('london');
$cluster->switch_over('london', 'paris');
stays(\&reads_on_rome, '200 rome', 'and keeps it in a switchover');
$cluster->wait_standby_of('london', 'paris');
$cluster->wait_ready('paris');
configure('rome', %short, 'pg_ha.failover_priority' => 0);
$cluster->poll('london', q{SELECT priority FROM ha_members WHERE name = 'rome'}, 0, 'rome will not be elected');
$cluster->kill_everything('paris');
stays(\&reads_on_rome, '200 rome', 'and in a failover');
$cluster->wait_primary('london');

# -- no standby is current, and then there is no primary
break_stream('rome', 'london', %short);
becomes(sub { routed()->member . ' ' . member_by_uri() }, 'london london',
    'the primary takes the reads of old standbys');
$cluster->kill_everything('london');
becomes(sub { PgHaHttp::status($cluster, 'rome', '/replica') }, 200, 'without a primary, an old standby takes reads');
$on_rome = direct('rome');
stays(sub { join ' ', reads_on_rome(), member_by_uri() }, '200 rome rome', 'for as long as there is none');
is(routed()->member, 'rome', 'also through the router');

done_testing();
