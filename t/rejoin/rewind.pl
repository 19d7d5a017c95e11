# SPDX-License-Identifier: PostgreSQL
#
# An old primary with WAL that nobody else has comes home by itself: it is rewound before it opens, and keeps that WAL aside.
# Until then nobody reads what only it has.  Without the primary that is meant the rejoin touches nothing.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaScenes;
use PgHaShortForm qw(end_short_form is_short_form);
use PgHaUntouched;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaCluster->new(limit => 900, segment_mb => 16, settings => "autovacuum = off\n");    # 16 MB, as users have it
$cluster->start_all;
make_filler($cluster, 5000);
$cluster->sql('london', 'CREATE ROLE reader LOGIN; GRANT SELECT ON filler TO reader');

# Answers the primary, and where the WAL of the old one is kept.
sub came_home {
    my ($old, $log) = @_;
    my $new = $cluster->wait_home($old);
    $cluster->ledger->wait(100, "$old is back");
    $cluster->ledger->stop;
    $cluster->compare_data($new, [ $old, $new ], qw(ledger filler));
    $cluster->ledger->verify($_) for $old, $new;
    my ($aside) = $cluster->log_text($old, $log) =~ m{is kept in (\S+)};
    ok($aside && -s "$aside/range.txt", 'the log tells where the diverged WAL is kept, and its range is there');
    $cluster->poll($old, "SELECT count(*) FROM ha_events WHERE reason LIKE '%is kept in $aside%'", '1', 'so do the events');
    ok(!-e $cluster->data($old) . '/pg_ha.rejoin', 'nothing is left in the data directory');
    $new = $cluster->wait_whole;
    is_deeply([ $cluster->primaries ], [$new], 'there is exactly one primary');
    return ($new, $aside);
}

# -- the old primary is down, and its rejoin is tried without a primary, or with the wrong one
my $new = die_diverged($cluster, 'london', 2000);
$cluster->ledger->stop;
my $data = $cluster->data('london');
if (!is_short_form()) {
    my @attempts = rejoins_without_leader($cluster, 'london', $new);
    my @good = grep { $_->{refused} && $_->{identical} } @attempts;
    is(@good . ' of ' . @attempts, '100 of 100', 'attempts without the primary that was meant left every byte as it was');
    diag("$_->{kind}: $_->{log}") for grep { !$_->{refused} } @attempts;
    my ($contents, $fingerprint) = (contents_of($cluster, $data), fingerprint($data));
    cmp_ok(scalar(() = $contents =~ /\n/g), '>', 900, 'the content of every file was looked at');
    change_a_bit();
    isnt(contents_of($cluster, $data), $contents, 'one changed bit is noticed by the content');
    isnt(fingerprint($data), $fingerprint, '... and by the time');
    change_a_bit();
}

# In a file of london; or changes it back.
sub change_a_bit {
    my ($path) = glob "$data/base/*/1259";
    open my $file, '+<:raw', $path or die $!;
    seek $file, 5000, 0;
    read $file, my $byte, 1;
    seek $file, 5000, 0;
    print $file chr(ord($byte) ^ 1);
    close $file;
}

# -- pg_ha.replication_conninfo may hold a password.  The log does not tell it, nor does the journal's text, which every member shows,
# nor a command line, which every user of the host can see
my ($dir, $bindir, $password) = ($cluster->{dir}, $cluster->{bindir}, "s3cr3t'\\ 100%");
# A server's directories as far as a clone looks at them before it has a copy, and a pg_basebackup that notes how it is called.
mkdir $_ or die "$_: $!" for map { "$dir/$_" } qw(state data data/pg_wal bin);
PgHaCluster::write_file("$dir/bin/pg_basebackup", qq{#!/bin/sh\nprintf '%s\\n' "\$@" > $dir/arguments\nprintf %s "\$PGPASSWORD" > $dir/password\nexit 1\n});
chmod 0755, "$dir/bin/pg_basebackup" or die $!;
(my $quoted = $password) =~ s{(['\\])}{\\$1}g;
(my $conninfo = "user=postgres password='$quoted' host=127.0.0.1 port=" . $cluster->node($new)->{port}) =~ s{%}{%25}g;

# What the helper says.
sub clone_alone {
    my ($system) = @_;
    chomp(my $format = `$bindir/pg_ha_rejoin --format`);
    PgHaCluster::write_file("$dir/state/rejoin", join "\n", "format $format", 'phase requested', "data_directory $dir/data",
        "program_directory $dir/bin", "system_identifier $system", 'clone a test', 'self 1', "leader $new", "conninfo $conninfo",
        'term 1', 'timeline 1', 'own 1/0', 'fork 1/0', "candidate.$new $conninfo", 'end', '');
    my (undef, $out, $err) = PgHaCluster::run_command(60, "$bindir/pg_ha_rejoin", '--state-directory', "$dir/state");
    return $out . $err;
}
my $said = clone_alone(1);
like($said, qr/another database system answers where $new should be/, 'a server of another system is no source');
unlike($said, qr/s3cr3t/, 'the log does not tell the password');
unlike((grep { /^text/ } split /\n/, PgHaCluster::read_file("$dir/state/rejoin"))[0], qr/s3cr3t/, 'the text for the views does not tell it either');
$said = clone_alone($cluster->sql($new, 'SELECT system_identifier FROM pg_control_system()'));
like($said, qr/pg_basebackup failed/, 'a copy was begun');
my $arguments = PgHaCluster::read_file("$dir/arguments");
like($arguments, qr/user='?postgres/, 'with the connection string');
like($arguments, qr/keepalives_idle/, 'and a host that vanishes is noticed');
unlike($arguments, qr/s3cr3t/, 'but not with the password on its command line');
is(PgHaCluster::read_file("$dir/password"), $password, 'which it has all the same');

# -- it is started, under writes
$cluster->ledger->start;
my $log = $cluster->log_size('london');
$cluster->start('london');
($new, my $aside) = came_home('london', $log);
my ($from, $to) = PgHaCluster::read_file("$aside/range.txt") =~ m{^from\s+(\S+)\nto\s+(\S+)}m;
my (undef, $records) = PgHaCluster::run_command(20, "$cluster->{bindir}/pg_waldump", '-p', $aside, '-t', 1, '-s', $from, '-e', $to);
cmp_ok(scalar(() = $records =~ m{desc: INSERT}g), '>=', 2000, 'pg_waldump reads the lost rows there');
end_short_form();

# -- a primary is frozen past its lease, with WAL that it could not send: it is rewound under the same postmaster
my $old = $new;
$cluster->ledger->start;
$cluster->ledger->wait(100, 'before the freeze');
$cluster->diverge($old, 2000);
my $postmaster = $cluster->postmaster($old);
$log = $cluster->log_size($old);
$cluster->freeze($old);
$new = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
$cluster->ledger->wait(100, "on $new");
$cluster->thaw($old);
($new) = came_home($old, $log);
is($cluster->postmaster($old), $postmaster, 'the postmaster is the same');

# -- all servers die, and the old primary starts alone: it cannot know whether anybody has what it has
sub read_as_reader {
    my ($name) = @_;
    return PgHaCluster::run_command(20, "$cluster->{bindir}/psql", qw(-XAtq -v VERBOSITY=verbose -h 127.0.0.1 -p),
        $cluster->node($name)->{port}, qw(-U reader -d postgres -c), 'SELECT count(*) FROM filler');
}
$old = $new;
my ($status, $rows) = read_as_reader($old);
is($status, 0, 'a reader reads on the primary');
$cluster->diverge($old, 2000);
$cluster->power_off;
for my $start ('alone', 'alone, started once more') {
    $cluster->start($old);
    my ($refused, undef, $error) = read_as_reader($old);
    isnt($refused, 0, "$start: the reader is turned away");
    like($error, qr{sessions are not accepted now: .*may hold rows that no other server has}s, 'and told why');
    is($cluster->sql($old, 'SELECT pg_is_in_recovery()'), 't', 'an administrator is let in');
    $cluster->stop($old);
}

# -- the other two elect one of them; a stop in the middle of the rejoin is not held up
my @others = grep { $_ ne $old } $cluster->names;
$cluster->start($_) for @others;
$new = $cluster->wait_primary(@others);
is((read_as_reader($new))[0], 0, "the reader reads on $new");
$log = $cluster->log_size($old);
$cluster->launch($old);
$cluster->until_true(60, "the rejoin of $old is under way", sub { $cluster->rejoin_phase($old) =~ m{^(hiding|recovering|saving|rewinding)$} });
my $begun = time;
$cluster->stop($old);
cmp_ok(time - $begun, '<', 20, 'a fast stop ends it');
$cluster->wait_log($old, qr{it continues at the next start|database system is shut down}, 'and it says so', $log);
$cluster->start($old);
$cluster->wait_standby_of($old, $new);
$cluster->until_true(20, 'the reader is let in again', sub { (read_as_reader($old))[0] == 0 });
safety(is((read_as_reader($old))[1], $rows, 'and sees nothing of what was never committed elsewhere'));
ok(!-e $cluster->state_directory($old) . '/unverified', 'no marker is left');
$cluster->compare_data($cluster->wait_whole, [ $cluster->names ], qw(ledger filler));

# -- the primary's WAL ends exactly with a page, and nobody writes: a server that is rewound to it has to open all the same.
# What pg_rewind asks it to replay lies behind the header of the next page, where no record ends.
my ($page, $probe) = (8192, 400);
my $primary;
sub insert_position { return $cluster->sql($primary, "SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint"); }
sub emit { $cluster->sql($primary, "SELECT pg_logical_emit_message(false, 'pad', repeat('x', $_[0]))"); }
sub behind_a_header { return $_[0] % $page == 24 || $_[0] % $page == 40; }

# Messages of a length that fills the page; something else may come between, so as often as it takes.
sub fill_the_page {
    my $overhead = 0;
    while ($overhead <= 0 || $overhead > 200) {
        my $before = insert_position();
        emit($probe);
        my $after = insert_position();
        $overhead = $after - $before - $probe if int($before / $page) == int($after / $page);
    }
    my $left = $page - insert_position() % $page;
    emit($left - $overhead) if $left > $probe + $overhead;
    return behind_a_header(insert_position());
}

# Looks at what the helper looks at, so that hint bits are set and logged before.
sub warm_up {
    $cluster->sql($primary, $_) for 'SELECT count(*) FROM pg_control_system(), pg_control_checkpoint(), pg_tablespace, pg_proc, pg_settings',
        "SELECT has_function_privilege('pg_read_binary_file(text)', 'EXECUTE')", 'SELECT count(*) FROM pg_stat_file(\'PG_VERSION\'), pg_roles';
}

# True: the old primary was rewound to the first record of a page.
sub rewound_to_page_end {
    my $old = $cluster->wait_whole;
    $cluster->diverge($old, 100);
    my $log = $cluster->log_size($old);
    $cluster->kill_everything($old);
    $primary = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    $cluster->poll($primary, 'SELECT c.timeline_id = m.timeline FROM pg_control_checkpoint() c, ha_members m WHERE is_self', 't',
        'the checkpoint of the promotion is over');
    warm_up() for 1 .. 2;
    $cluster->until_true(30, 'the WAL ends with a page', \&fill_the_page);
    $cluster->start($old);
    $cluster->wait_standby_of($old, $primary);
    $cluster->poll($old, 'SELECT pg_is_in_recovery()', 't', "$old opens for reads");
    my @lows = $cluster->log_text($old, $log) =~ m{consistent recovery state reached at [0-9A-F]+/([0-9A-F]+)}g;
    return hex($lows[-1]) % $page < 200;
}
my $rounds = 0;
1 until rewound_to_page_end() || ++$rounds == 5;
cmp_ok($rounds, '<', 5, 'a server was rewound to the end of a page, and opened');
is_deeply([ $cluster->primaries ], [$primary], 'there is exactly one primary');
$cluster->compare_data($cluster->wait_whole, [ $cluster->names ], qw(ledger filler));
done_testing();
