# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl create and pg_hactl join, without Debian's tools: from nothing to a cluster with one command for each server.
# An existing server is taken over with its data, and restarted only when that is allowed.  Both can be repeated and
# interrupted.  No secret appears in a log or in a list of processes.  All of it runs in German, with unusual defaults for sessions.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use IO::Socket::INET;
use PgHaCluster;
use PgHaCtl;
use Test::More;

my $cluster = PgHaCluster->new(nodes => [qw(london paris rome oslo bern wien)], limit => 1200);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my $here = '127.0.0.1';
local %ENV = $ctl->german_environment;
my %unusual = (
    datestyle => 'SQL, DMY', timezone => 'Asia/Shanghai', intervalstyle => 'iso_8601', client_encoding => 'LATIN1', search_path => 'nowhere',
    bytea_output => 'escape', extra_float_digits => -15, array_nulls => 'off', quote_all_identifiers => 'on',
    default_transaction_read_only => 'on', default_transaction_isolation => 'serializable', password_encryption => 'md5',
    PgHaCluster::major() < 19 ? (standard_conforming_strings => 'off') : (),
);

sub options_for {
    my ($name) = @_;
    return ('-D', $cluster->data($name), $ctl->own_settings($name), '--advertise-address', $here);
}
my @own = map { ('-c', $_) } "unix_socket_directories=$dir", "listen_addresses=$here", "pg_ha.listen_addresses=$here", 'fsync=off',
    'pg_ha.ignored_checks=default_transaction_read_only', map { "$_=$unusual{$_}" } sort keys %unusual;
sub ask {
    my ($name, $sql) = @_;
    local $ENV{PGOPTIONS} = '-c search_path=public -c default_transaction_read_only=off -c default_transaction_isolation=read\\ committed';
    my ($status, $out, $err) = PgHaCluster::run_command(60, "$cluster->{bindir}/psql", qw(-XAtq -d postgres -h), $dir, '-p',
        $cluster->node($name)->{port}, '-c', $sql);
    chomp $out;
    return $status == 0 ? $out : $err;
}
# So that the server ends with the test, whatever happens.
sub note_process {
    my ($name) = @_;
    ($cluster->node($name)->{pid}) = PgHaCluster::read_file($cluster->data($name) . '/postmaster.pid') =~ /^(\d+)/;
}

# -- the first server
my $would = 'would make the server in \S+london\nwould write its settings to \S+:\n    .*\n    pg_ha\.node_name = london\n.*would start .*make this server the primary';
$ctl->says(0, qr{$would}s, 'create --dry-run says what it would do', 'create', options_for('london'), @own, '--dry-run');
ok(!-e $cluster->data('london'), '... and does nothing');
$ctl->says(0, qr{primary london.*Next, on each other host:  pg_hactl join 127\.0\.0\.1:\d+$}ms, 'create makes a cluster from nothing',
    'create', options_for('london'), @own);
note_process('london');
is(ask('london', 'CREATE TABLE precious AS SELECT 42 AS id; SELECT ha_is_primary()'), 't', '... which can be written to');
isnt(ask('london', 'SELECT reason FROM ha_cluster'), 'bootstrapped', '... and reports its state, not the event');
my $started = ask('london', 'SELECT pg_postmaster_start_time()');
$ctl->says(0, qr{is a member of a cluster already.*primary london}s, 'create again', 'create', options_for('london'), @own);
is(ask('london', 'SELECT pg_postmaster_start_time()'), $started, '... restarts nothing');

# -- the others
my $port = $cluster->node('london')->{port};
my ($status, $invitation) = $ctl->run('invite', '-D', $cluster->data('london'));
like($invitation, qr{^cluster=[0-9a-f]{32},secret=[0-9a-f]{64},tls=on,role=ha_replicator,password=[0-9a-f]{64}$}, 'invite prints one line');
PgHaCluster::write_file("$dir/invitation", $invitation);
sub join_of { my ($name, @more) = @_; return ('join', "$here:$port", options_for($name), '--invitation', "$dir/invitation", @more); }

PgHaCluster::write_file("$dir/other", $invitation =~ s/password=./password=x/r);
$ctl->says(3, qr{ha_replicator.*invitation is for another cluster}s, 'a password that is not the members\'',
    'join', "$here:$port", options_for('paris'), '--invitation', "$dir/other");
PgHaCluster::write_file("$dir/other", "nonsense\n");
$ctl->says(1, qr{invalid invitation.*HINT}s, 'what is no invitation', 'join', "$here:$port", options_for('paris'), '--invitation', "$dir/other");
$ctl->says(1, qr{library "nowhere" of shared_preload_libraries is not installed.*HINT}s, 'a library that this host lacks',
    join_of('paris', '-c', 'shared_preload_libraries=pg_ha, nowhere'));
{   # Debian's tools choose the cluster by the port.
    mkdir "$dir/bin" or die $!;
    PgHaCluster::write_file("$dir/bin/ssh", qq{#!/bin/sh\ncase "\$*" in *" -- $here env PGPORT=$port pg_hactl invite") exec cat $dir/invitation ;; esac\nexit 1\n});
    chmod 0755, "$dir/bin/ssh";
    local $ENV{PATH} = "$dir/bin:$ENV{PATH}";
    $ctl->says(0, qr{would copy the data.*would start}s, 'join --dry-run asks through ssh for an invitation, and says what it would do',
        'join', "$here:$port", options_for('paris'), '--dry-run');
}
ok(!-e $cluster->data('paris') && !-e $cluster->state_directory('paris'), '... and nothing was written by any of them');
$ctl->says(0, qr{primary london.*\bparis\b}s, 'join makes a standby', join_of('paris'));
note_process('paris');
$cluster->until_true(30, 'its events name the member that admitted it',
    sub { ask('paris', "SELECT count(*) > 0 FROM ha_events WHERE reason = 'admitted by london'") eq 't' });

# Interrupted in the middle of the copy, then called again.
PgHaCluster::write_file($cluster->data('london') . '/unread', 'the copy waits here, or it could end before the signal');
$cluster->hold_recovery('london', '../unread');
my $log = "$dir/interrupted.log";
my $pid = $ctl->start($log, join_of('rome'));
$cluster->until_true(60, 'the copy has begun', sub { PgHaCluster::read_file($log) =~ /copying/ });
kill 'TERM', $pid;
$cluster->until_true(20, 'it ends', sub { !PgHaCluster::is_running($pid) });
$cluster->release_recovery('london');
ok(!-e $cluster->data('rome') . '/PG_VERSION', 'an interrupted join leaves nothing that could be started');
$ctl->says(0, qr{^healthy: primary london, .* 3 voters}m, 'the next run makes three voters', join_of('rome'));
note_process('rome');
$ctl->says(0, qr{is a member of a cluster already.*^healthy}ms, 'join again', join_of('rome'));
is(ask('rome', 'SELECT id FROM precious'), 42, 'it has the data');
my $limits = q{SELECT string_agg(setting || ' ' || pending_restart, ', ' ORDER BY name) FROM pg_settings
    WHERE name IN ('max_replication_slots', 'max_wal_senders', 'max_worker_processes')};
is(ask($_, $limits), '18 false, 16 false, 16 false', "$_ has the site's limits plus pg_ha's needs, once") for qw(london paris rome);

# -- nothing of it is seen, and it fails over
my @secrets = $invitation =~ /(?:secret|password)=([0-9a-f]{64})/g;
my @seen = grep { my $text = PgHaCluster::read_file($_); grep { index($text, $_) >= 0 } @secrets } map { $cluster->data($_) . '.log' } qw(london paris rome);
is_deeply(\@seen, [], 'no log has a secret');
$cluster->kill_postmaster('london');
$cluster->until_true(30, 'another server is elected', sub { ask('paris', 'SELECT ha_is_primary()') eq 't' || ask('rome', 'SELECT ha_is_primary()') eq 't' });
$cluster->wait_gone('london');
unlike($ctl->says(0, qr{would start.*is a member of a cluster already}s, 'create --dry-run on a member that is down',
    'create', options_for('london'), @own, '--dry-run'), qr{new cluster}, '... would make no new cluster');
{   # As on a busy host, the server accepts sessions before its node worker has reported.
    PgHaCluster::append($cluster->data('london') . '/postgresql.conf', "post_auth_delay = 3\n");
    local $ENV{PGOPTIONS} = '-c post_auth_delay=0';
    $ctl->says(0, qr{primary (paris|rome)}, 'create on a member that is down starts it, and it comes back as a standby',
        'create', options_for('london'), @own);
    PgHaCluster::append($cluster->data('london') . '/postgresql.conf', "post_auth_delay = 0\n");
    ask('london', 'SELECT pg_reload_conf()');
}
note_process('london');

# -- a server that holds data
my $oslo = $cluster->data('oslo');
$cluster->must_run("$cluster->{bindir}/initdb", '-D', $oslo, qw(-A trust --no-sync));
PgHaCluster::append("$oslo/postgresql.conf", "port = " . $cluster->node('oslo')->{port} . "\nunix_socket_directories = '$dir'\nfsync = off\n"
    . "listen_addresses = '$here'\nshared_preload_libraries = 'auto_explain'\n" . join '', map { "$_ = '$unusual{$_}'\n" } sort keys %unusual);
$cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $oslo, '-l', "$oslo.log", '-w', 'start');
note_process('oslo');
my @take_over = ('create', options_for('oslo'), '-c', "pg_ha.listen_addresses=$here");
PgHaCluster::append("$oslo/pg_hba.conf", "nonsense\n");
$ctl->says(1, qr{would not start again: pg_hba.conf, line \d+: }, 'a mistake that somebody has saved is found before the restart, also without data', @take_over);
PgHaCluster::write_file("$oslo/pg_hba.conf", PgHaCluster::read_file("$oslo/pg_hba.conf") =~ s/nonsense\n//r);
ask('oslo', $_) for 'CREATE TABLE old AS SELECT 7 AS id', 'CREATE DATABASE shop';
$cluster->must_run("$cluster->{bindir}/psql", '-Xh', $dir, '-p', $cluster->node('oslo')->{port}, qw(-d shop -c),
    'BEGIN READ WRITE; CREATE UNLOGGED TABLE public.carts (); COMMIT');
ask('oslo', 'ALTER SYSTEM SET max_connections = 50');
my $settings = PgHaCluster::read_file("$oslo/postgresql.auto.conf");
$ctl->says(1, qr{holds data and has to be restarted.*HINT:  Nothing has been changed.*--restart}s, 'a server with data is not restarted unasked', @take_over);
is(PgHaCluster::read_file("$oslo/postgresql.auto.conf"), $settings, '... and nothing was written');
$ctl->says(1, qr{holds data, which a member of another cluster cannot keep}, 'nor does it join another cluster', join_of('oslo'));
PgHaCluster::append("$oslo/postgresql.conf", "recovery_target_name = 'somewhere'\n");
$ctl->says(1, qr{recovery_target_name is set in the configuration.*HINT:  Remove it}s, 'nor does it become a member that stops following somewhere', @take_over);
PgHaCluster::write_file("$oslo/postgresql.conf", PgHaCluster::read_file("$oslo/postgresql.conf") =~ s/^recovery_target.*\n//mr);
$ctl->says(1, qr{could not start.*The changes have been undone}s, 'a setting with which it does not start',
    @take_over, '--restart', '-c', 'unix_socket_group=no_such_group');
is(PgHaCluster::read_file("$oslo/postgresql.auto.conf"), $settings, '... is taken back');
is(ask('oslo', 'SELECT id FROM old'), 7, '... and the server runs');
my $taken = IO::Socket::INET->new(LocalAddr => $here, LocalPort => $cluster->node('oslo')->{peer_port}, Listen => 1, ReuseAddr => 1) or die $!;
$ctl->says(1, qr{pg_ha.port \d+ is in use}, 'a port that another program has is named', @take_over, '--restart');
close $taken;
ask('oslo', q{SELECT pg_create_physical_replication_slot('standby')});
unlike($ctl->says(0, qr{not added to the limits}, 'a server with a standby', @take_over, '--dry-run'), qr{max_wal_senders =}, '... keeps its limits');
ask('oslo', q{SELECT pg_drop_replication_slot('standby')});
my $emptied = qr{empties the unlogged tables \(shop: public\.carts\)};
$ctl->says(0, qr{WARNING: .*$emptied}, 'a dry run names the unlogged tables', @take_over, '--dry-run');
$ctl->says(0, qr{primary oslo.*$emptied}s, 'create --restart takes it over', @take_over, '--restart');
like(($ctl->run('doctor', '-D', $oslo))[1], $emptied, 'doctor names them too');
note_process('oslo');
is(ask('oslo', "SELECT id FROM old"), 7, '... with its data');
is(ask('oslo', 'SHOW shared_preload_libraries'), 'auto_explain, pg_ha', '... and its other libraries');
$ctl->says(1, qr{only member of a cluster of its own.*HINT}s, 'who ran create on every host is told what to do', join_of('oslo'));

# -- a standby that somebody else made
my $bern = $cluster->data('bern');
my $oslo_port = $cluster->node('oslo')->{port};
$cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', $bern, '-h', $dir, '-p', $oslo_port, qw(-c fast --no-sync -R -C -S old_slot));
PgHaCluster::append("$bern/postgresql.auto.conf", "port = " . $cluster->node('bern')->{port} . "\nshared_preload_libraries = 'auth_delay'\n");
PgHaCluster::append("$oslo/pg_hba.conf", "host all app 10.1.2.0/24 scram-sha-256\n");
PgHaCluster::write_file("$bern/is_here", '');
$cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $bern, '-l', "$bern.log", '-w', 'start');
note_process('bern');
ask('bern', q{SELECT pg_create_physical_replication_slot('cascade')});
PgHaCluster::write_file("$bern/patroni.dynamic.json", '{}');    # as in a copy of a server that once had Patroni
($status, $invitation) = $ctl->run('invite', '-D', $oslo);
PgHaCluster::write_file("$dir/invitation_of_oslo", $invitation);
sub adopt { my ($host_port, $file, @more) = @_; return ('join', "$here:$host_port", options_for('bern'), '--invitation', $file, @more); }
$ctl->says(1, qr{has system identifier}, 'a standby of another cluster is refused', adopt($port, "$dir/invitation", '--restart'));
PgHaCluster::append("$bern/pg_hba.conf", "nonsense\n");
$ctl->says(1, qr{would not start again: pg_hba.conf}, 'join checks pg_hba.conf first', adopt($oslo_port, "$dir/invitation_of_oslo", '--dry-run'));
PgHaCluster::write_file("$bern/pg_hba.conf", PgHaCluster::read_file("$bern/pg_hba.conf") =~ s/nonsense\n//r);
$ctl->says(1, qr{is a standby and has to be restarted}, 'a standby is not restarted unasked', adopt($oslo_port, "$dir/invitation_of_oslo"));
$ctl->says(0, qr{keeps its data.*bern.*this server: [^\n]*'cascade'.*pg_drop_replication_slot\('old_slot'\).*^    host all app 10\.1\.2\.0/24 scram-sha-256$}ms,
    'join makes a member of it, and says which clients it would turn away', adopt($oslo_port, "$dir/invitation_of_oslo", '--restart'));
note_process('bern');
is(ask('bern', q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'cascade'}), 1, '... and keeps its own slot');
ok(-e "$bern/is_here", '... without a copy');
is(ask('bern', 'SELECT id FROM old'), 7, '... and it has the data');
is(ask('bern', 'SHOW shared_preload_libraries'), 'auto_explain, pg_ha, auth_delay', "... and the other member's libraries");

# -- a standby of that standby
my $wien = $cluster->data('wien');
$cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', $wien, '-h', $dir, '-p', $cluster->node('bern')->{port},
    qw(-c fast --no-sync -R -S cascade));
PgHaCluster::append("$wien/postgresql.auto.conf", "port = " . $cluster->node('wien')->{port} . "\nshared_preload_libraries = ''\n");
$cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $wien, '-l', "$wien.log", '-w', 'start');
note_process('wien');
$ctl->says(0, qr{On bern: SELECT pg_drop_replication_slot\('cascade'\)}, "join names the slot on a cascade's upstream server",
    'join', "$here:$oslo_port", options_for('wien'), '--invitation', "$dir/invitation_of_oslo", '--restart');
note_process('wien');
$cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $wien, '-w', 'stop');

# -- the whole cluster is restored from a backup, as docs/manual-restore.md says
my $extension = q{SELECT extversion, has_table_privilege('reader', 'public.ha_events', 'SELECT') FROM pg_extension WHERE extname = 'pg_ha'};
is(ask('oslo', q{DROP EXTENSION pg_ha; CREATE EXTENSION pg_ha VERSION '1.6'; CREATE ROLE reader; GRANT SELECT ON ha_events TO reader}), '',
    'the backup will have the extension of 1.6');
$ctl->says(0, qr{is a member of a cluster already}, 'create on a member', @take_over);
is(ask('oslo', $extension), '1.6|t', '... leaves the extension alone, since other members may run 1.6');
$cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', "$dir/backup", '-h', $dir, '-p', $oslo_port, qw(-c fast --no-sync));
for my $name (qw(bern oslo)) {
    $cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $cluster->data($name), '-w', 'stop');
    rename $_, "$_.away" or die "$_: $!" for $cluster->data($name), $cluster->state_directory($name);
}
rename "$dir/backup", $oslo or die "rename: $!";
PgHaCluster::append("$oslo/postgresql.auto.conf", "recovery_target_time = '2026-01-31'\n");
$cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $oslo, '-l', "$oslo.log", '-w', 'start');
$ctl->says(0, qr{^remove recovery_target_time from .*primary oslo}ms, 'create makes a cluster of a restored server', @take_over, '--restart');
note_process('oslo');
is(ask('oslo', 'SELECT id FROM old'), 7, '... with its data');
is(ask('oslo', 'SHOW recovery_target_time'), '', '... and forgets where the recovery has ended');
is(ask('oslo', $extension), ask('oslo', q{SELECT default_version, true FROM pg_available_extensions WHERE name = 'pg_ha'}),
    '... and updates the extension, which keeps its grants');
($status, $invitation) = $ctl->run('invite', '-D', $oslo);
PgHaCluster::write_file("$dir/invitation_of_oslo", $invitation);
$ctl->says(0, qr{bern}, '... and join makes a standby of it', adopt($oslo_port, "$dir/invitation_of_oslo"));
note_process('bern');
is(ask('bern', 'SELECT id FROM old'), 7, '... that has the data');
done_testing();
