# SPDX-License-Identifier: PostgreSQL
#
# A rolling update from the last release to this tree, and the way back, under a writing client: standbys first, a
# switchover, the old primary.  In the middle of each, while both versions run, the primary dies and comes home by a
# rewind.  No row is lost, every server keeps its identity and its vote, and nothing crashes.  What release 1.0 would
# forget of the record is not set beside it; and a record that has it does no harm when the old release comes back.
#
# If the last release has a router, clients also write through the routers of both releases all the time.  The primary's role
# passes from either release to the other, by a switchover and by a crash with commits in flight.  No row is lost or doubled,
# and no session ends.
#
# Started by scripts/mixed-versions, which has both versions built.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaRoutedClients;
use PgHaScenes;
use Test::More;

my %bindir = (old => $ENV{PG_HA_OLD_BINDIR}, new => $ENV{PG_HA_BINDIR});
die "start scripts/mixed-versions\n" if grep { !$_ } values %bindir;

my ($old_release) = `$bindir{old}/pg_hactl --version` =~ /(\d+\.\d+)$/ or die "the old pg_hactl reports no version\n";

# A router uses only members of a release that has one.  A learned lease would shrink until a busy machine elects by itself.
my $has_routers = $old_release !~ /^1\.[01]$/;
my $cluster = PgHaCluster->new(limit => 900, settings => $has_routers ? "pg_ha.lease_duration = '3s'" : '');
my (%runs, @clients);

sub set_version {
    my ($name, $version) = @_;
    my $node = $cluster->node($name);
    # Release 1.0 does not find the secret by itself where this one has moved it.
    my @moved = $version eq 'old' && $old_release eq '1.0' && -e $cluster->secret($name) ? ('-c', 'pg_ha.secret_file=' . $cluster->secret($name)) : ();
    $node->{command} = [ "$bindir{$version}/postgres", '-D', $node->{data}, @moved ];
    $runs{$name} = $version;
}

sub change {
    my ($name, $version) = @_;
    $cluster->stop($name);
    set_version($name, $version);
    $cluster->start($name);
    my $primary = $cluster->wait_home($name);
    $cluster->wait_whole;
    $cluster->ledger->wait(200, "$name runs the $version version, $primary leads");
    $_->wait_for_rows("$name runs the $version version") for @clients;
}

my $members = q{SELECT string_agg(name || node_id || voter, ' ' ORDER BY name) FROM ha_members};

sub same_members {
    my ($expected, $what) = @_;
    $cluster->poll($cluster->wait_whole, $members, $expected, "$what: everybody has kept its identity and its vote");
}

# Each version's pg_hactl asks each server.
sub pg_hactl_understands {
    my ($what) = @_;
    $cluster->wait_whole;
    for my $version (sort keys %bindir) {
        my $ctl = PgHaCtl->new($cluster);
        $ctl->{program} = "$bindir{$version}/pg_hactl";
        for my $name ($cluster->names) {
            my ($status, $out, $err) = $ctl->run('status', '-d', $ctl->conninfo($name));
            ok($status <= 1 && $out =~ /^(healthy|degraded): primary \w+, term/, "$what: the $version pg_hactl asks $name ($runs{$name})") or diag($out, $err);
        }
    }
}

# The primary dies with WAL that nobody else has, and its version's helper rewinds it.  Each router has requests in flight whose
# commits the standbys have, and others whose commits they lack.
sub die_and_come_home {
    my ($old) = @_;
    $cluster->keep_standbys($old);
    if (@clients) {
        $cluster->ledger->stop;
        PgHaRoutedClients::commit_without_answer($old, @clients);
        $cluster->ledger->start;
    }
    $cluster->ledger->wait(100, "on $old");
    $_->wait_for_rows("on $old") for @clients;
    $cluster->diverge($old, 500);
    $_->commit_without_standbys($old) for @clients;
    $cluster->kill_everything($old);
    my $new = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    my $what = "$new ($runs{$new}) was elected after $old ($runs{$old})";
    $_->check_outcomes($what) for @clients;
    $cluster->ledger->wait(100, $what);
    $cluster->sql($new, q{UPDATE filler SET text = repeat('y', 100) WHERE id % 3 = 0});    # pages that only a rewind brings together
    $cluster->start($old);
    $cluster->wait_home($old);
    is($cluster->rejoin_phase($old), 'done', "$old was rewound");
    $cluster->wait_whole;
}

sub hand_over_to {
    my ($target) = @_;
    my $from = $cluster->wait_whole;
    return if $from eq $target;
    $cluster->until_true(60, "$from hands over to $target", sub {
        my $primary = $cluster->find_primary // return 0;
        $cluster->try_sql($primary, "SELECT ha_switchover('$target')", 70) if $primary ne $target;
        return $primary eq $target;
    });
    $cluster->wait_home($from);
    $_->wait_for_rows("$from ($runs{$from}) has handed over to $target ($runs{$target})") for @clients;
}

# The primary, once both standbys stream.  A failover is possible before that.
sub primary_of_all {
    my $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for grep { $_ ne $primary } $cluster->names;
    return $primary;
}

# The function of the new library, whatever interface the database has.
sub set_for_cluster {
    my ($primary, $name, $value) = @_;
    my (undef, $out, $err) = $cluster->try_sql($primary,
        "CREATE FUNCTION pg_temp.ha_set(text, text) RETURNS text AS 'pg_ha', 'ha_set' LANGUAGE C STRICT; SELECT pg_temp.ha_set('$name', '$value')", 30);
    return "$out$err";
}

sub refuses_what_would_be_forgotten {
    my ($old) = @_;
    my $primary = $cluster->wait_whole;
    return if $old_release ne '1.0' || $runs{$primary} ne 'new' || $runs{$old} ne 'old';
    like(set_for_cluster($primary, 'min_sync_standbys', 1), qr/runs release 1.0, which .*update that server first/, "$primary does not set what $old would forget");
    like(set_for_cluster($primary, 'lease_duration', '3s'), qr/lease_duration = 3s in the whole cluster/, 'but a lease');
}

# Standbys first.  When one of them runs the version, the primary dies, and members of both versions elect.  When two run it, the
# third takes the primary's role from them, gives it back, takes it again and dies, so that its successor has the other version.
sub change_all {
    my ($version) = @_;
    my $first = $cluster->wait_whole;
    my @standbys = grep { $_ ne $first } $cluster->names;
    change($standbys[0], $version);
    pg_hactl_understands('mixed');
    die_and_come_home(primary_of_all());
    hand_over_to($first);
    change($standbys[1], $version);
    hand_over_to($_) for $standbys[0], $first;
    die_and_come_home(primary_of_all());
    refuses_what_would_be_forgotten($first);
    change($first, $version);
    pg_hactl_understands('after the change');
}

set_version($_, 'old') for $cluster->names;
$cluster->{bindir} = $bindir{old};
$cluster->start_all;
make_filler($cluster, 100);
$cluster->ledger->start;
$cluster->ledger->wait(200, 'all run the old version');
@clients = map { PgHaRoutedClients->new($cluster, $_, $bindir{$_}) } $has_routers ? qw(old new) : ();
my $before = $cluster->sql('london', $members);

change_all('new');
same_members($before, 'updated');
my $primary = $cluster->wait_whole;
$cluster->sql($primary, 'ALTER EXTENSION pg_ha UPDATE');
is($cluster->sql($primary, 'SELECT count(ha_members::text) FROM ha_members'), 3, 'the new interface is there');
pg_hactl_understands('with the new interface');
is($cluster->sql($cluster->wait_whole, q{SELECT ha_set('min_sync_standbys', '1')}), 'min_sync_standbys = 1 in the whole cluster', 'now it is set');

$cluster->sql($cluster->wait_whole, qq{DROP EXTENSION pg_ha; CREATE EXTENSION pg_ha VERSION "$old_release"});
change_all('old');
same_members($before, 'taken back');
$primary = $cluster->wait_whole;
$cluster->ledger->verify($primary);
$_->verify($primary) for @clients;
$cluster->compare_data($primary, [ $cluster->names ], qw(ledger filler), map { $_->table } @clients);
for my $name ($cluster->names) {
    unlike($cluster->log_text($name), qr/terminated by signal (?!9)|PANIC|is not usable|joins anew|joins as a new member/, "$name never crashed nor lost its state");
}
done_testing();
