# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl doctor: nothing to mend on a healthy cluster; each thing that is broken is named with a cure, and when the cure
# is followed as it stands there is nothing to mend again.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaManual;
use Test::More;

# A state directory in memory would be one of the things to mend.  Ports are shared with all others.
@ENV{qw(PG_HA_TMP PG_HA_PORT_LOCKS)} = @ENV{qw(PG_HA_DISK PG_HA_TMP)} if $ENV{PG_HA_DISK};
my $cluster = PgHaCluster->new(checksums => 0, limit => 600,
    settings => "fsync = on\narchive_mode = on\narchive_command = 'true'\nmax_replication_slots = 5");
my $ctl = PgHaCtl->new($cluster);
$ENV{PGUSER} = 'postgres';
$cluster->start_first;
$ctl->says(1, qr{FAIL +failover +not possible: .*needs three voters.*On another host: pg_hactl join 127\.0\.0\.1:\d+;},
    'a single server', 'doctor', '-D', $cluster->data('london'));
for my $name (qw(paris rome)) {
    $cluster->clone($name, 'london');
    $cluster->start($name);
}
$cluster->wait_ready('london');

sub doctor { my ($name) = @_; return ('doctor', '-D', $cluster->data($name)); }
sub well {
    my ($what, $name) = @_;
    return $ctl->comes_to_say(0, qr{^ok +ports .*^no problems found$}ms, $what, doctor($name // 'london'));
}
note(well("nothing to mend on $_", $_)) for qw(london paris);
my ($status, $json) = $ctl->run(doctor('london'), '--json');
like($json, qr/^\{"checks": \["server", .*\], "findings": \[\]\}$/, '--json says the same');

$cluster->sql('london', "SELECT pg_replication_origin_create('pgl_shop')");
$ctl->comes_to_say(0, qr/origins pgl_shop .*failover can lose/, 'a subscriber that is not built in gets a note', doctor('paris'));
$cluster->sql('london', "SELECT pg_replication_origin_drop('pgl_shop')");

# Things are broken, named, and mended by doing what the text says.  `prove -v` shows it all.  Each: what, how it is broken, how it is named.
sub mended {
    my ($name, $cure, @broken) = @_;
    $_->[1]->() for @broken;
    my ($what, $named) = (join(', ', map { $_->[0] } @broken), join '', map { "(?=.*$_->[2])" } @broken);
    my $output = $ctl->comes_to_say(1, qr{\A$named}s, $what, doctor($name));
    my @told = grep { /^FAIL/ } split /\n/, $output;
    note("$name\$ pg_hactl doctor\n", map { s/ +$//r . "\n" } @told);
    $cure->("@told");
    well('... and the cure works', $name);
    return $output;
}
sub restart { my ($name) = @_; $cluster->stop($name); $cluster->start($name); }
sub set {
    my ($name, @settings) = @_;
    $cluster->sql($name, "ALTER SYSTEM SET $_") for @settings;
    $cluster->sql($name, 'SELECT pg_reload_conf()');
}

# -- settings
sub settings {
    my ($text) = @_;
    my @orders = $text =~ /On (\w+): ALTER SYSTEM SET (\S+ = \S+); then (restart it|SELECT pg_reload_conf\(\))/g;
    my %shared = $text =~ /pg_hactl config set (\w+)=([\w,]+)/g;
    return fail("no order in: $text") if !@orders || !%shared;
    my %restart = map { $_ => 1 } $text =~ /restart --rolling/ ? $cluster->names : ();
    $cluster->sql($cluster->wait_whole, 'SELECT ha_config_set(' . join(', ', map { "'$_'" } %shared) . ')');
    $cluster->poll('london', 'SELECT bool_and(up_to_date) FROM ha_config_members', 't', 'all members have the change');
    while (my ($name, $setting, $then) = splice @orders, 0, 3) {
        note("    $name=# ALTER SYSTEM SET $setting;");
        set($name, $setting);
        $restart{$name} = 1 if $then eq 'restart it';
    }
    restart($_) for grep { $restart{$_} } qw(rome paris london);    # the primary at last
}
my $findings = mended('london', \&settings,
    [ 'restart_after_crash',
        sub { set('paris', 'restart_after_crash = off', 'max_connections = 120', 'shared_preload_libraries = pg_ha, auto_explain'); restart('paris') },
        qr{^FAIL +crash +paris: restart_after_crash is off}m ],
    [ 'limits', sub { }, qr{^FAIL +limits +london: max_connections is 100, but 120 on paris}m ],
    [ 'libraries', sub { }, qr{^FAIL +libraries +london: shared_preload_libraries lacks auto_explain \(as on paris\)}m ],
    [ 'synchronous_commit', sub { set('london', 'synchronous_commit = off') }, qr{^FAIL +settings +london: synchronous_commit is off}m ],
    [ 'wal_log_hints', sub { set('rome', 'wal_log_hints = off', 'max_replication_slots = 3'); restart('rome') }, qr{^FAIL +rewind +rome: wal_log_hints is off}m ],
    [ 'slots', sub { }, qr{^FAIL +slots +rome: all replication slots are in use}m ]);
manual_shows('docs/troubleshooting.md', qr/FAIL/, $findings);
$cluster->wait_whole;

# -- files of paris
sub commands {
    my ($text) = @_;
    my @commands = $text =~ /(chmod \d+ \S+?)[.;]?(?=\s|$)/g or return fail("no command in: $text");
    note(map { "    # $_\n" } @commands);
    $cluster->must_run('sh', '-c', join ' && ', @commands);
}
my ($state, $secret) = ($cluster->state_directory('paris'), $cluster->secret('paris'));
mended('paris', \&commands,
    [ 'a secret that others can read', sub { chmod 0644, $secret }, qr{^FAIL +secret .*must have mode 0600}m ],
    [ 'an open state directory', sub { chmod 0755, $state }, qr{^FAIL +state}m ]);
mended('paris', sub { $cluster->must_run(qw(install -m 600), $cluster->secret('rome'), $secret); restart('paris') },
    [ 'a secret that is gone', sub { unlink $secret }, qr{^FAIL +secret .*Copy it from the same place of another member.*and restart this server}m ]);

my $settings = $cluster->data('paris') . '/node.conf';
my $right = PgHaCluster::read_file($settings);
mended('rome', sub { PgHaCluster::write_file($settings, $right) },
    [ 'an error in a configuration file', sub { PgHaCluster::append($settings, "work_mam = '8MB'\n") },
        qr{^FAIL +settings +paris: PostgreSQL cannot reload its configuration files: \S+node\.conf, line \d+: unrecognized}m ]);

# -- lines without effect, values that differ, and a check that fails
my $main = $cluster->data('rome') . '/postgresql.conf';
my $before = PgHaCluster::read_file($main);
PgHaCluster::write_file($cluster->data('rome') . '/seg.conf', "shared_preload_libraries = '\$libdir/seg'\n");
mended('rome', sub { PgHaCluster::write_file($main, $before) },
    [ 'a library in an overridden line', sub { PgHaCluster::write_file($main, "include 'seg.conf'\nwork_mem = 1MB\n$before") },
        qr{^FAIL +libraries +rome: \S+seg\.conf:1 does not load seg, because \S+:\d+ overrides}m ],
    [ 'another overridden line', sub { set('rome', "work_mem = '32MB'") }, qr{^ +work_mem in \S+postgresql\.conf:2, by \S+auto\.conf:\d+$}m ],
    [ 'a value with its unit', sub { }, qr{^ +work_mem is (?:32MB on rome, and 4MB on \w+|4MB on \w+, and 32MB on rome)$}m ]);
sub rename_view { my ($from, $to) = @_; $cluster->sql($cluster->wait_whole, "ALTER VIEW $from RENAME TO $to"); }
mended('rome', sub { rename_view('hidden', 'ha_slots') },
    [ 'a check that fails, and the others', sub { rename_view('ha_slots', 'hidden') }, qr{^FAIL +slots +rome: could not be checked: .*^ok +clocks }ms ]);

# -- a member that lets another one not in, a client that only the primary lets in, an archive that fails, a setting that waits
my $primary = $cluster->wait_whole;
my ($asks, $closed) = grep { $_ ne $primary } $cluster->names;
my $hba = $cluster->data($closed) . '/pg_hba.conf';
my $client = "host all app 10.1.2.0/24 scram-sha-256\n";
sub let_in {
    PgHaCluster::append($cluster->data($_) . '/pg_hba.conf', $client) for @_;
    kill 'HUP', map { $cluster->postmaster($_) } @_;
}
sub put_first {
    my ($line) = @_;
    my $rules = PgHaCluster::read_file($hba);
    PgHaCluster::write_file($hba, "$line\n$rules");
    kill 'HUP', $cluster->postmaster($closed);
}
mended($asks, sub { put_first('host replication postgres 127.0.0.1/32 trust'); set($primary, "archive_command = 'true'"); let_in($asks, $closed); restart($asks) },
    [ 'pg_hba.conf', sub { put_first('host replication all 127.0.0.1/32 reject') },
        qr{^FAIL +access +$closed: .*Add a line for this host.*above the one that rejects it}m ],
    [ 'clients', sub { let_in($primary) },
        qr{^FAIL +clients +$asks: its pg_hba\.conf lacks these lines of $primary: host  all  app  10\.1\.2\.0 255\.255\.255\.0  scram-sha-256}m ],
    [ 'a setting that waits for a restart', sub { set($asks, "shared_buffers = '17MB'") },
        qr{^FAIL +restart +$asks: a new value of shared_buffers waits for a restart\. Run: pg_hactl restart --rolling}m ],
    [ 'an archiver that fails', sub { set($primary, "archive_command = 'false'"); $cluster->sql($primary, 'SELECT pg_switch_wal()') },
        qr{^FAIL +archive +$primary: the archiver fails at}m ]);

sub add_job {
    my ($file, $line, @names) = @_;
    PgHaCluster::append($cluster->data($_) . "/$file", "$line\n") for @names;
    kill 'HUP', map { $cluster->postmaster($_) } @names;
    return;
}
for my $job ([ 'pg_hba.conf', 'local all job peer map=jobs' ], [ 'pg_ident.conf', 'jobs cron job' ]) {
    my $shown = $job->[1] =~ s/ /  /gr;
    mended($asks, sub { add_job(@$job, $asks, $closed) },
        [ "a local job in $job->[0]", sub { add_job(@$job, $primary) }, qr{^FAIL +clients +$asks: its $job->[0] lacks .*: $shown}m ]);
}

# -- a server that is down, as it is told there and elsewhere
mended('rome', sub { $_[0] =~ /Start it: (.* start)\b/ ? $cluster->must_run('sh', '-c', "$1 >/dev/null") : fail("no command in: $_[0]") },
    [ 'a server that is down', sub { $cluster->stop('rome') }, qr{^FAIL +server .*does not run\. Start it}m ]);
$cluster->adopt('rome');
mended('paris', sub { $cluster->start('rome') }, [ 'the same, as another sees it', sub { $cluster->stop('rome') },
        qr{^FAIL +ports +\w+: receives no heartbeats from rome\. Start}m ]);

# -- a member's host is reinstalled, and gets a cluster of its own
$cluster->stop('rome');
rename $_, "$_.lost" or die "$_: $!\n" for $cluster->data('rome'), $cluster->state_directory('rome');
$ctl->says(0, qr{primary rome}, 'a second cluster', 'create', '-D', $cluster->data('rome'), $ctl->own_settings('rome'), qw(--advertise-address 127.0.0.1),
    map { ('-c', $_) } 'unix_socket_directories=' . $cluster->dir, qw(listen_addresses=127.0.0.1 pg_ha.listen_addresses=127.0.0.1 fsync=off));
$cluster->adopt('rome');
$ctl->comes_to_say(1, qr{^  rome: its address answers, but it does not know this cluster}m, 'status names it',
    'status', '-d', 'host=127.0.0.1 port=' . $cluster->node('paris')->{port});
$ctl->says(1, qr{^FAIL +ports +rome: .*it does not know this cluster.*pg_hactl leave there}m, 'so does doctor', doctor('paris'));
done_testing();
