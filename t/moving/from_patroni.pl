# SPDX-License-Identifier: PostgreSQL
#
# pg_ha.mode = observe beside a Patroni that rules the cluster.  After silence, a kill of the primary and a planned switchover the
# standbys tell what pg_ha would have done, and what Patroni did.  Patroni finds nothing of pg_ha in its servers.  Then the
# cluster moves over without a copy of the data, outside Debian's layout.  patroni_site.pl has the whole procedure.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaManual;
use Test::More;
use Time::HiRes qw(time);

my @programs = qw(/usr/bin/patroni /usr/bin/patronictl /usr/bin/etcd);
plan skip_all => "there is no $_" for grep { !-x } @programs;

my $cluster = PgHaCluster->new(more_ports => 5, limit => 600);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my ($etcd, $etcd_peers, @rest) = @{ $cluster->{more_ports} };
my %rest = map { $_ => shift @rest } $cluster->names;
my %patroni;

# Of pg_ha only what tells servers on one host from each other, and keeps them there.
sub start_patroni {
    my ($name) = @_;
    my $node = $cluster->node($name);
    PgHaCluster::write_file("$dir/$name.yml", <<"END_OF_FILE");
scope: demo
name: $name
restapi: { listen: '127.0.0.1:$rest{$name}', connect_address: '127.0.0.1:$rest{$name}' }
etcd3: { host: '127.0.0.1:$etcd' }
bootstrap:
  dcs:
    ttl: 20
    loop_wait: 1
    retry_timeout: 3
    master_start_timeout: 0
    primary_start_timeout: 0
    postgresql: { use_pg_rewind: true, remove_data_directory_on_diverged_timelines: true }
  initdb: [ { encoding: UTF8 }, data-checksums ]
postgresql:
  listen: '127.0.0.1:$node->{port}'
  connect_address: '127.0.0.1:$node->{port}'
  data_dir: '$node->{data}'
  bin_dir: '$cluster->{bindir}'
  pgpass: '$dir/$name.pgpass'
  authentication: { superuser: { username: postgres, password: x }, replication: { username: replicator, password: x }, rewind: { username: postgres, password: x } }
  pg_hba: [ local all all trust, host all all 127.0.0.1/32 trust, host replication all 127.0.0.1/32 trust ]
  parameters:
    unix_socket_directories: '$dir'
    fsync: 'off'
    pg_ha.listen_addresses: 127.0.0.1
    pg_ha.node_name: $name
    pg_ha.port: $node->{peer_port}
END_OF_FILE
    $patroni{$name} = $cluster->start_program($name, '/usr/bin/patroni', "$dir/$name.yml");
}

# Runs a line of the shell on a server's host, and returns its output. Scripts stand in for the host's own programs.
sub on {
    my ($name, $line) = @_;
    my ($succeeded, $log) = ("$dir/command.succeeded", "$dir/command.log");
    local @ENV{qw(PATH PATRONICTL_CONFIG_FILE DATA PATRONI_PID PGCONNECT_TIMEOUT)} =
        ("$dir/commands:$ENV{PATH}", "$dir/$name.yml", $cluster->data($name), $patroni{$name}, 30);
    unlink $log;
    my $pid = $cluster->start_program('command', 'sh', '-ec', "$line\ntouch $succeeded");
    $cluster->until_true(120, "this ends: $line", sub { !PgHaCluster::is_running($pid) });    # reaps servers, too
    unlink $succeeded or $cluster->give_up("this failed on $name: $line\n" . PgHaCluster::read_file($log));
    return PgHaCluster::read_file($log);
}
sub add_program {
    my ($name, $script) = @_;
    mkdir "$dir/commands";
    PgHaCluster::write_file("$dir/commands/$name", "#!/bin/sh\n$script\n");
    chmod 0755, "$dir/commands/$name";
}
add_program(systemctl => '[ "$*" = "disable --now patroni patroni@15-main" ] && kill "$PATRONI_PID"');
add_program(pg_hactl => 'case $1 in create | join) set -- "$@" --advertise-address 127.0.0.1 --restart ;; esac' . "\n"
    . qq{exec $cluster->{bindir}/pg_hactl "\$@" -D "\$DATA"});

sub patronictl { my ($command, @arguments) = @_; return on('london', "patronictl $command demo @arguments"); }
sub printed { return map { $_->{text} } PgHaManual::commands_of('docs/migration.md', $_[0]); }

# Patroni starts the servers, so only their files tell the process, which ends with the test.
sub find_server {
    my ($name) = @_;
    open my $in, '<', $cluster->data($name) . '/postmaster.pid' or return;
    chomp(my $pid = <$in> // return);
    return $cluster->node($name)->{pid} = $pid;
}
END {    # before that of PgHaCluster
    local $?;
    kill 'KILL', PgHaCluster::own_processes(values %patroni);
    find_server($_) for $cluster ? $cluster->names : ();
}
sub writable {
    my ($name) = @_;
    my ($status, $out) = $cluster->try_sql($name, 'SELECT NOT pg_is_in_recovery()');
    return $status == 0 && $out eq 't';
}
sub primary_but {
    my (@not) = @_;
    my $new;
    $cluster->until_true(120, "Patroni has a primary that is not @not", sub {
        PgHaCluster::reap();    # Patroni takes a server that nobody has reaped for one that runs
        find_server($_) for $cluster->names;
        ($new) = grep { my $name = $_; !(grep { $_ eq $name } @not) && writable($name) } $cluster->names;
    });
    return $new;
}
sub whole {
    my ($primary) = @_;
    $cluster->until_true(180, "two standbys stream from $primary", sub {
        PgHaCluster::reap();
        find_server($_) for $cluster->names;
        return ($cluster->try_sql($primary, q{SELECT count(*) FROM pg_stat_replication WHERE application_name <> 'pg_basebackup' AND state = 'streaming'}))[1] eq '2';
    });
}
sub observed {
    my ($name) = @_;
    my (undef, $out) = $ctl->run('observed', '-D', $cluster->data($name), '--json');
    return map { decode_json($_) } split /\n/, $out;
}
sub observed_one_more {
    my ($name, $known) = @_;
    my @rows;
    $cluster->until_true(30, "$name tells of incident " . ($known + 1), sub { (@rows = observed($name)) > $known });
    is(scalar @rows, $known + 1, "$name has seen one incident") or diag(explain(\@rows));
    return $rows[-1];
}
my ($report) = PgHaManual::code_of('docs/migration.md', 'Observe mode', qr/^pg_hactl /);
sub hears { return on($_[0], "$report || true"); }    # it fails until the observer has started

$cluster->start_program('etcd', '/usr/bin/etcd', '--data-dir', "$dir/etcd", '--listen-client-urls', "http://127.0.0.1:$etcd",
    '--advertise-client-urls', "http://127.0.0.1:$etcd", '--listen-peer-urls', "http://127.0.0.1:$etcd_peers",
    '--initial-advertise-peer-urls', "http://127.0.0.1:$etcd_peers", '--initial-cluster', "default=http://127.0.0.1:$etcd_peers");
start_patroni('london');
primary_but('paris', 'rome');
start_patroni($_) for qw(paris rome);
whole('london');
my ($configure, $restart, @more) = printed('Observe mode');
my @peers = map { '127.0.0.1:' . $cluster->node($_)->{peer_port} } $cluster->names;
on('london', $configure =~ s/\bdb(\d):7432/$peers[$1 - 1]/gr);
my ($looked, $lag) = (time, 1048576);    # a Patroni that has just started may miss a change, until there is another
$cluster->until_true(60, 'every server has the settings', sub {
    patronictl('edit-config', '--force', '-s', 'maximum_lag_on_failover=' . ++$lag) if time > $looked + 10 && ($looked = time);
    !grep { ($cluster->try_sql($_, q{SELECT count(*) FROM pg_file_settings WHERE name = 'pg_ha.peers'}))[1] ne '1' } $cluster->names;
});
on('london', $restart);
whole('london');
for my $name ($cluster->names) {
    $cluster->until_true(60, "$name hears all", sub { hears($name) =~ /^pg_ha only observes here.*london \(primary\), paris, rome$/m });
}
pass('the observers know each other and the primary, without a secret or an extension');
$cluster->sql('london', 'CREATE TABLE precious AS SELECT 42 AS id');

# -- a silent primary

my $observer = $cluster->program('london', qr{^postgres: .*observing});
kill 'STOP', $observer;
$cluster->until_true(30, 'both standbys miss it', sub { !grep { hears($_) =~ /london \(primary\)/ } qw(paris rome) });
kill 'CONT', $observer;
for my $name (qw(paris rome)) {
    my $row = observed_one_more($name, 0);
    is("$row->{primary} $row->{loss} $row->{really}{primary}", 'london silent london', "$name: the primary was silent, and came back");
    cmp_ok($row->{pg_ha}{outage}, '>', 2, '... pg_ha would have replaced it after its lease');
}

# -- a dead primary

my $killed = time;
kill 'KILL', find_server('london');
my $new = primary_but('london');
my ($third) = grep { $_ ne $new && $_ ne 'london' } $cluster->names;
for my $name ($new, $third) {
    my $row = observed_one_more($name, 1);
    is("$row->{primary} $row->{loss}", 'london died', "$name: the primary died");
    like($row->{pg_ha}{elected}, qr{^(paris|rome)$}, '... and pg_ha would have elected another');
    cmp_ok($row->{pg_ha}{outage}, '<', 2, '... sooner than after a lease');
    is($row->{really}{primary}, $new, "... Patroni made $new the primary");
    ok($row->{really}{outage} > 0 && $row->{really}{outage} < time - $killed + 1, '... and when') or diag("$row->{really}{outage} s");
}

# -- a planned switchover

whole($new);
patronictl('switchover', '--leader', $new, '--candidate', $third, '--force');
is(primary_but($new), $third, "Patroni switches over to $third");
whole($third);
my $row = observed_one_more($third, 2);
is("$row->{primary} $row->{loss}", "$new stopped", 'a planned switchover is no failure');
is($row->{really}{primary}, $third, '... and it is known who came next');
is($row->{really}{lacked_bytes}, 0, '... with all WAL');

# -- Patroni's servers are as it made them

for my $name ($cluster->names) {
    is(join(' ', glob($cluster->data($name) . '/*pg_ha*')), '', "$name: the data directory has no file of pg_ha");
    is($cluster->sql($name, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name LIKE 'pg\_ha%'}), 0, '... there is no slot of pg_ha');
    is($cluster->sql($name, 'SHOW synchronous_standby_names'), '', '... nor a synchronous standby');
}

# -- from Patroni to pg_ha

my ($pause, $disable, $create, $join) = map {s{ -c /etc/patroni/\S+}{}r}
    grep {/^patronictl|--now patroni |^pg_hactl (?!.*--dry-run)/} printed('Migrating from Patroni');
is("@more", '', 'the procedure has no further command');
on('london', $pause);
for my $name ($cluster->names) {
    find_server($name);
    on($name, $disable);
    $cluster->until_true(60, "the Patroni of $name ends", sub { !PgHaCluster::is_running($patroni{$name}) });
}
like(on($third, $create), qr{primary $third}, 'create makes the primary the first member');
find_server($third);
add_program(ssh => 'while [ "$1" != -- ]; do shift; done; shift 2; DATA=' . $cluster->data($third) . ' exec "$@"');
for my $name (grep { $_ ne $third } $cluster->names) {
    PgHaCluster::write_file($cluster->data($name) . '/is_here', '');
    my $output = on($name, $join =~ s/\bdb1\b/$cluster->addresses($third)/er);
    like($output, qr{keeps its data.*\b$name\b}s, "join takes $name over");
    find_server($name);
    ok(-e $cluster->data($name) . '/is_here', '... without a copy');
}
is($cluster->sql($third, q{SELECT string_agg(slot_name, ' ') FROM pg_replication_slots WHERE slot_name NOT LIKE 'pg\_ha%'}), '',
    'join has dropped each slot of Patroni');
$ctl->comes_to_say(0, qr{^healthy: primary $third, .* 3 voters}m, 'a healthy cluster of pg_ha', 'status', '-d', $ctl->conninfo);
kill 'KILL', $cluster->postmaster($third);
$new = $cluster->wait_primary(grep { $_ ne $third } $cluster->names);
is($cluster->sql($new, 'SELECT id FROM precious'), 42, 'which fails over by itself, with the data');
done_testing;
