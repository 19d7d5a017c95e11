# SPDX-License-Identifier: PostgreSQL
#
# What watches PostgreSQL and Patroni elsewhere watches this cluster unchanged: Debian's Prometheus with the alerts of
# contrib/prometheus, check_patroni with every check that it has, and check_postgres.  A check that is green says nothing, so each is
# also seen red, or with another answer.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaHttp;
use PgHaManual;
use PgHaSession;
use Test::More;

my $check_patroni = (grep { -x } '/usr/bin/check_patroni', '/opt/pg_ha-tools/usr/bin/check_patroni')[0] // 'check_patroni';    # Debian 13 has it
my ($check_postgres, $prometheus) = qw(/usr/bin/check_postgres /usr/bin/prometheus);
local $ENV{PYTHONPATH} = '/opt/pg_ha-tools/usr/lib/python3/dist-packages' if $check_patroni =~ /^\/opt/;
my $rules = PgHaCluster::from_tree('contrib/prometheus/pg_ha.rules.yml');

# The checks name the primary, so a stall of the machine must not replace it.  Each of some 35 checks starts an interpreter for
# about 0.3 s of CPU time, which takes 6 s or more while the whole suite runs.
my $cluster = PgHaCluster->new(http => 1, more_ports => 1, limit => 900, settings => "pg_ha.lease_duration = '5s'\n");
my $dir = $cluster->dir;
$cluster->start_all;
$cluster->poll($_, 'SELECT count(*) FROM ha_members WHERE in_sync_set', 3, "$_ knows all") for $cluster->names;

# -- Prometheus as its manual has it, in a hurry
my ($port) = @{ $cluster->{more_ports} };
$cluster->{nodes}{prometheus} = { name => 'prometheus', host => '127.0.0.1', http_port => $port, data => '', family => [] };
my $targets = join ', ', map { my $n = $cluster->node($_); "'$n->{host}:$n->{http_port}'" } $cluster->names;
PgHaCluster::write_file("$dir/prometheus.yml", <<"END");
global: {scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms}
rule_files: [rules.yml]
scrape_configs:
  - job_name: pg_ha
    static_configs:
      - targets: [$targets]
END
PgHaCluster::write_file("$dir/rules.yml", $rules =~ s{\bfor: \w+}{for: 2s}gr);
$cluster->start_program('prometheus', $prometheus, "--config.file=$dir/prometheus.yml", "--storage.tsdb.path=$dir/prometheus", "--web.listen-address=127.0.0.1:$port")
    if -x $prometheus;

# What its HTTP interface answers; undef: nothing yet.
sub ask {
    my ($path) = @_;
    my $answer = PgHaHttp::send_bytes($cluster, 'prometheus', "GET /api/v1/$path HTTP/1.0\r\n\r\n") // return;
    return eval { decode_json($answer =~ s{.*?\r\n\r\n}{}sr)->{data} };
}
sub prometheus {
    my ($question, $expected, $what) = @_;
    my $query = $question =~ s{([^\w.])}{sprintf '%%%02x', ord $1}ger;
  SKIP: {
        skip "there is no $prometheus", 1 unless -x $prometheus;
        $cluster->until_true(60, "$what: $question is $expected", sub {
            my $data = ask("query?query=$query") // return 0;
            return ($data->{result}[0]{value}[1] // '') eq $expected;
        });
        pass("$what: $question is $expected");
    }
}
sub alerts {
    my ($pattern, $what) = @_;
    my $alerts;
  SKIP: {
        skip "there is no $prometheus", 1 unless -x $prometheus;
        $cluster->until_true(60, "$what ($pattern)", sub {
            my $data = ask('alerts') // return 0;
            $alerts = join ' ', sort map { join ':', $_->{labels}{alertname}, $_->{state}, $_->{labels}{member} // () } @{ $data->{alerts} };
            return $alerts =~ $pattern;
        });
        pass("$what: " . ($alerts || 'no alert'));
    }
}

# -- Nagios's words for 0 to 3
sub checks {
    my ($wanted, $what, $program, @command) = @_;
    my $status = { OK => 0, WARNING => 1, CRITICAL => 2, UNKNOWN => 3 }->{$wanted};
  SKIP: {
        skip "there is no $program", 1 unless -x $program;
        $cluster->until_true(30, "$what: $wanted", sub { (PgHaCluster::run_command(30, @command))[0] == $status });
        pass("$what: $wanted");
    }
}
sub patroni {
    my ($wanted, $names, @check) = @_;
    my $url = join ',', map { my $n = $cluster->node($_); "http://$n->{host}:$n->{http_port}" } @$names;
    checks($wanted, "check_patroni @check on @$names", $check_patroni, '/usr/bin/python3', $check_patroni, '-e', $url, '--timeout', 20, @check);
}
sub postgres {
    my ($wanted, $names, $action, @more) = @_;
    my @nodes = map { $cluster->node($_) } @$names;
    checks($wanted, "check_postgres $action on @$names", $check_postgres, $check_postgres, "--action=$action", '--dbuser=postgres', '--dbname=postgres',
        '--host=' . join(',', map { $_->{host} } @nodes), '--port=' . join(',', map { $_->{port} } @nodes), @more);
}

# -- a healthy cluster
my @all = $cluster->names;
for my $command (PgHaManual::commands_of('docs/monitoring.md', 'Nagios, Icinga and Zabbix')) {
    my (undef, undef, $urls, @check) = split ' ', $command->{text};
    patroni('OK', [ map { $all[ $_ - 1 ] } $urls =~ /db(\d)/g ], @check);
}
patroni('OK', \@all, 'cluster_has_replica', '--warning', '2:', '--critical', '1:');
patroni('OK', \@all, 'cluster_node_count', '--warning', '3:', '--healthy-warning', '3:');
patroni('OK', \@all, 'cluster_has_scheduled_action');
patroni('OK', \@all, 'cluster_is_in_maintenance');
patroni('OK', ['london'], 'node_is_alive');
patroni('OK', ['london'], $_) for qw(node_is_primary node_is_leader node_is_pending_restart);
patroni('CRITICAL', ['paris'], $_) for qw(node_is_primary node_is_leader);
patroni('CRITICAL', ['london'], 'node_is_replica');
patroni('OK', ['paris'], 'node_tl_has_changed', '--timeline', 1);
patroni('OK', ['london'], 'node_patroni_version', '--patroni-version', '4.0.0');
my @configuration = ('cluster_config_has_changed', '--state-file', "$dir/configuration");
patroni('CRITICAL', ['london'], @configuration, '--save');
patroni('OK', ['paris'], @configuration);

postgres('OK', ['london'], $_) for qw(connection backends txn_wraparound archive_ready wal_files);
postgres('OK', ['london', 'paris'], 'hot_standby_delay', '--warning=10000000', '--critical=20000000');
postgres('OK', ['london'], 'replication_slots', '--warning=100MB', '--critical=1GB');

prometheus('sum(up)', 3, 'three servers answer');
prometheus('count(pg_ha_lease_seconds)', 3, 'each with its own metrics');
prometheus('count(pg_ha_link_round_trip_seconds)', 6, 'and with its links to both others');
prometheus('sum(patroni_primary)', 1, 'one leads');
prometheus('sum(patroni_primary{name="london"})', 1, 'it is london');
alerts(qr/^$/, 'nobody is woken');

# -- a standby that lives, and gets no WAL any more
my $hba = $cluster->data('london') . '/pg_hba.conf';
my $allowed = PgHaCluster::read_file($hba);
PgHaCluster::write_file($hba, "host replication all all reject\n$allowed");
$cluster->sql('london', $_) for 'SELECT pg_reload_conf()', q{SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = 'paris'};
alerts(qr/^PgHaDegraded:firing PgHaNotStreaming:firing:paris$/, 'an alert says that paris does not stream');
PgHaCluster::write_file($hba, $allowed);
$cluster->sql('london', 'SELECT pg_reload_conf()');
$cluster->wait_standby_of('paris', 'london');
alerts(qr/^$/, 'it streams again');

# -- a setting that waits for a restart, a pause, another configuration
$cluster->sql('paris', $_) for 'ALTER SYSTEM SET max_files_per_process = 999', 'SELECT pg_reload_conf()';
patroni('CRITICAL', ['paris'], 'node_is_pending_restart');
$cluster->sql('london', 'SELECT ha_pause()');
patroni('CRITICAL', \@all, 'cluster_is_in_maintenance');
$cluster->sql('london', 'SELECT ha_resume()');
$cluster->sql('london', q{SELECT ha_set('lease_duration', '6s')});
patroni('CRITICAL', ['paris'], @configuration);

# -- a commit that waits for standbys is counted, with its time
sub number { return (PgHaHttp::ask($cluster, $_[0], '/metrics'))[1] =~ /^$_[1]\{.*\} (\S+)$/m ? $1 : 0; }
my ($commits, $seconds) = map { number('london', "pg_ha_confirmed_${_}_total") } qw(commits commit_seconds);
my $writer = PgHaSession->new($cluster, 'port=' . $cluster->node('london')->{port} . ' user=postgres');
$cluster->keep_standbys('london');    # or the commit waits for 2 s only
my @senders = split /\n/, $cluster->sql('london', 'SELECT pid FROM pg_stat_replication');
kill 'STOP', @senders;
$writer->begin('CREATE TABLE late ()');
$cluster->poll('london', q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND clock_timestamp() > query_start + interval '0.5 s'}, 1,
    'a commit waits');
kill 'CONT', @senders;
$writer->answer(10);
$cluster->until_true(10, 'it is counted', sub { number('london', 'pg_ha_confirmed_commits_total') > $commits });
cmp_ok(number('london', 'pg_ha_confirmed_commit_seconds_total') - $seconds, '>', 0.4, 'a commit that waits for standbys is counted with its time');
$writer->leave;
$cluster->forget_kept_standbys('london');
$cluster->sql('london', 'SELECT pg_reload_conf()');

# -- a server whose node worker hangs does not know the cluster any more, says so, and lets the next address answer.  What the events worker
# measures goes on
my $worker = $cluster->process('paris', 'pg_ha node');
kill 'STOP', $worker or die $!;
$cluster->until_true(20, 'paris says that it does not know the cluster', sub { !PgHaHttp::document($cluster, 'paris', '/pg_ha')->{known} });
patroni('UNKNOWN', ['paris'], 'cluster_has_leader');
patroni('OK', [ 'paris', 'london' ], 'cluster_has_leader');
my $used = number('paris', 'pg_ha_connections_used_ratio');
my @sessions = map { PgHaSession->new($cluster, 'port=' . $cluster->node('paris')->{port} . ' user=postgres') } 1 .. 5;
$cluster->until_true(10, 'paris counts its new connections', sub { number('paris', 'pg_ha_connections_used_ratio') > $used });
$_->leave for @sessions;
kill 'CONT', $worker;
$cluster->wait_whole;

# -- the primary dies
$cluster->kill_everything('london');
my $new = $cluster->wait_primary(qw(paris rome));
my ($other) = grep { $_ ne $new && $_ ne 'london' } @all;
patroni('UNKNOWN', ['london'], 'node_is_alive');    # nobody answers
patroni('OK', [$other], 'cluster_has_leader');
patroni('OK', [$new], 'node_is_primary');
patroni('CRITICAL', [$other], 'node_tl_has_changed', '--timeline', 1);
patroni('CRITICAL', [$other], 'cluster_has_replica', '--critical', '2:');
postgres('CRITICAL', ['london'], 'connection');
prometheus('sum(up)', 2, 'one is gone');
prometheus('sum(patroni_primary{name!="london"})', 1, 'another leads');
alerts(qr/PgHaMemberLost:firing:london/, 'somebody is told that london is lost');
prometheus('count(pg_ha_member_lag_seconds{member="london"})', '', 'nobody knows how far it is behind');
prometheus('count(pg_ha_member_lag_seconds)', 4, 'as they do of the others');

# -- the metrics count what the events tell: this failover, then a handover
sub failovers {
    my $metrics = (PgHaHttp::ask($cluster, $_[0], '/metrics'))[1];
    my ($seconds) = $metrics =~ /^pg_ha_last_failover_seconds\{.*\} (\S+)$/m;
    return join ' ', defined $seconds && $seconds < 20 ? 'short' : 'unknown', $metrics =~ /^pg_ha_failovers_total\{.*cause="(\w+)"\} [1-9]/mg;
}
like(failovers($_), qr{^short (ended|silent)$}, "$_ has seen that a primary died") for $new, $other;
$cluster->start('london');
$cluster->wait_standby_of('london', $new);
prometheus('sum(up)', 3, 'all are back');
alerts(qr/^$/, 'and the alert is over');
$cluster->switch_over($new);
$cluster->until_true(20, "$other has seen a handover", sub { failovers($other) =~ /\bhandover\b/ });
done_testing;
