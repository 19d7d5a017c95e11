# SPDX-License-Identifier: PostgreSQL
#
# The update from release 1.6 to this tree, and the way back, in the order of docs/upgrades.md and under a writing client: standbys
# first, a switchover, the old primary, and then the extension.  In the middle of each, while both versions run, the primary dies and
# comes home by a rewind.  No row is lost, every server keeps its identity and its vote, and nothing crashes.
#
# Clients also write through the routers of both releases all the time.  The primary's role passes from either release to the other,
# by a switchover and by a crash with commits in flight.  No row is lost or doubled, and no session ends.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaReleases qw(1.6);
use PgHaRoutedClients;
use PgHaScenes;
use Test::More;

my %release = (old => '1.6', new => 'new');
my %bindir = map { $_ => bindir_of($release{$_}) } keys %release;

# A learned lease would shrink until a busy machine elects by itself.
my $cluster = PgHaCluster->new(limit => 900, bindir => $bindir{old}, settings => "pg_ha.lease_duration = '3s'");
my %runs = map { $_ => 'old' } $cluster->names;
my @clients;

sub change {
    my ($name, $version) = @_;
    restart_with($cluster, $name, $release{$version});
    $runs{$name} = $version;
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
    $cluster->ledger->stop;
    PgHaRoutedClients::commit_without_answer($old, @clients);
    $cluster->ledger->start;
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
    change($first, $version);
    pg_hactl_understands('after the change');
}

$cluster->start_all;
make_filler($cluster, 100);
$cluster->ledger->start;
$cluster->ledger->wait(200, 'all run the old version');
@clients = map { PgHaRoutedClients->new($cluster, $_, $bindir{$_}) } qw(old new);
my $before = $cluster->sql('london', $members);

change_all('new');
same_members($before, 'updated');
my $primary = $cluster->wait_whole;
$cluster->sql($primary, 'ALTER EXTENSION pg_ha UPDATE');
is($cluster->sql($primary, 'SELECT count(ha_members::text) FROM ha_members'), 3, 'the new interface is there');
pg_hactl_understands('with the new interface');
is($cluster->sql($cluster->wait_whole, q{SELECT ha_set('min_sync_standbys', '1')}), 'min_sync_standbys = 1 in the whole cluster', 'a protocol setting is set');

change_all('old');
$cluster->sql($cluster->wait_whole, q{DROP EXTENSION pg_ha; CREATE EXTENSION pg_ha VERSION '1.6'});
same_members($before, 'taken back');
$primary = $cluster->wait_whole;
$cluster->ledger->verify($primary);
$_->verify($primary) for @clients;
$cluster->compare_data($primary, [ $cluster->names ], qw(ledger filler), map { $_->table } @clients);
for my $name ($cluster->names) {
    unlike($cluster->log_text($name), qr/terminated by signal (?!9)|PANIC|is not usable|joins anew|joins as a new member/, "$name never crashed nor lost its state");
}
done_testing();
