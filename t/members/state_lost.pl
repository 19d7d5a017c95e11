# SPDX-License-Identifier: PostgreSQL
#
# A server whose state or secret is missing, damaged or old may have forgotten a vote, or lack WAL that it confirmed.  It neither votes
# nor opens for writes before the primary has readmitted it, and then it votes again.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaNegative;
use File::Path qw(remove_tree);
use PgHaSafety;
use Test::More;
use Time::HiRes qw(time sleep);

my $cluster = PgHaCluster->new(limit => 420);
my $away = $cluster->dir . '/away';
mkdir $away or die "$away: $!";

sub keep {    # a copy of these directories as they are now
    my ($what, @from) = @_;
    remove_tree("$away/$what");
    mkdir "$away/$what" or die $!;
    $cluster->must_run('cp', '-a', @from, "$away/$what/");
}
sub put_back {
    my ($what, @to) = @_;
    for my $directory (@to) {
        remove_tree($directory);
        my ($name) = $directory =~ m{([^/]+)$};
        $cluster->must_run('cp', '-a', "$away/$what/$name", $directory);
    }
}
# For later: the state of london while it is the only voter.
sub keep_alone { $_[0]->must_run('cp', '-a', $_[0]->state_directory('london'), "$_[0]{dir}/alone"); }
$cluster->start_all(\&keep_alone);
$cluster->ledger->start;
$cluster->ledger->wait(100, 'all there');

sub identity { return $cluster->sql('london', "SELECT node_id FROM ha_members WHERE name = '$_[0]'"); }
sub restart {
    my ($name) = @_;
    $cluster->stop($name, 'fast');
    $cluster->start($name);
    $cluster->wait_standby_of($name, 'london');
}

# This standby is down and something has happened to it: it must lose its identity, say why, and come back as a voter.
sub readmitted {
    my ($name, $what, $before, $why) = @_;
    my $offset = $cluster->log_size($name);
    $cluster->start($name);
    $cluster->wait_log($name, $why, "$what: the log says why", $offset);
    $cluster->poll('london', "SELECT count(*), bool_and(node_id <> '$before') FROM ha_members WHERE name = '$name'", '1|t',
        "$what: it is a new member, and the old one is gone");
    $cluster->wait_standby_of($name, 'london');
    $cluster->wait_ready('london');
    $cluster->poll('london', "SELECT count(*) FROM ha_members WHERE voter AND liveness = 'alive'", '3', "$what: three vote again");
    safety(is($cluster->sql($name, 'SELECT pg_is_in_recovery()'), 't', "$what: $name is a standby"));
    safety(unlike($cluster->log_text($name, $offset), qr/database system is ready to accept connections$/m, "$what: and never was anything else"));
    is($cluster->sql('london', 'SELECT ha_is_primary()'), 't', "$what: london stays the primary");
    $cluster->ledger->wait(50, "$what: afterwards");
}

# -- the state file is missing, or unreadable
my %damage = (
    missing => sub { unlink $cluster->state_directory('paris') . '/state' or die $!; },
    corrupt => sub {
        for my $file (grep { -f && $_ ne $cluster->secret('paris') } glob $cluster->state_directory('paris') . '/*') {
            open my $out, '+<', $file or die "$file: $!";
            print $out 'garbage' x 20000;
        }
    },
);
for my $kind (qw(missing corrupt)) {
    my $before = identity('paris');
    $cluster->stop('paris', 'fast');
    $damage{$kind}->();
    readmitted('paris', "$kind state", $before, qr/pg_ha: .*state/i);
}
ok(-e $cluster->state_directory('paris') . '/state.unusable', 'the unreadable file was kept aside');

# -- the state directory is an old copy, from the same start
my @rome = ($cluster->data('rome'), $cluster->state_directory('rome'));
keep('state', $rome[1]);
my $before = identity('rome');
$cluster->stop('rome', 'fast');
put_back('state', $rome[1]);
readmitted('rome', 'old state directory', $before, qr/is not usable: it is an old copy: the data directory has seen a newer one.*HINT:  Never restore/s);
ok(-e "$rome[1]/state.unusable", 'old state directory: the old file is kept aside');

# -- the data directory is an old copy: it lacks WAL that rome has confirmed
$cluster->stop('rome', 'fast');
keep('data', $rome[0]);
$cluster->start('rome');
$cluster->wait_standby_of('rome', 'london');
$cluster->ledger->wait(100, 'that the copy lacks');
$before = identity('rome');
$cluster->stop('rome', 'fast');
put_back('data', $rome[0]);
readmitted('rome', 'old data directory', $before, qr/is not usable: the data directory is an old copy/);

# -- both are, as a snapshot of the machine holds them: only the peers can know
for my $starts (1, 2) {
    $cluster->stop('rome', 'fast');
    keep('machine', @rome);
    $cluster->start('rome');
    $cluster->wait_standby_of('rome', 'london');
    restart('rome') for 2 .. $starts;
    $before = identity('rome');
    $cluster->stop('rome', 'fast');
    put_back('machine', @rome);
    # Whichever is noticed first: an older run, the identity of a newer one, or that a peer knows a later save.
    readmitted('rome', "machine put back by $starts starts", $before,
        qr/does not accept this node: (another server runs with the same identity|its state directory is an old copy)|was restored from a snapshot/);
}

# -- the old primary's state names it the only voter, and nobody else is up: it opens for writes only if it believes that
sub comes_back_alone {
    my ($cluster, $ledger, $look) = @_;
    my @others = qw(paris rome);
    my $state = $cluster->state_directory('london');
    $cluster->kill_everything('london');
    $cluster->wait_primary(@others);
    $ledger->wait(200, 'that london lacks');
    $cluster->kill_everything($_) for @others;
    remove_tree($state);
    $cluster->must_run('cp', '-a', "$cluster->{dir}/alone", $state);
    $cluster->start('london');
    my ($end, $primary) = (time + 6);
    sleep 0.1 until $primary = $cluster->find_primary('london') or time > $end;
    return $primary if $primary;
    $look->() if $look;
    $cluster->start($_) for @others;
    return $cluster->wait_primary(@others);
}
my $offset = $cluster->log_size('london');
my $primary = comes_back_alone($cluster, $cluster->ledger, sub {
    safety(is($cluster->sql('london', 'SELECT pg_is_in_recovery()'), 't', 'a state that names it the only voter: london stays a standby'));
    $cluster->poll('london', 'SELECT reason FROM ha_cluster', qr/its state was not usable: it is an old copy/, '... and the reason says why');
});
isnt($primary, 'london', 'who has all rows leads');
like($cluster->log_text('london', $offset), qr/starting as a standby: its state directory and its data directory no longer match/, 'the log says why, too');
$cluster->wait_home('london');
$primary = $cluster->wait_whole;
$cluster->poll($primary, 'SELECT count(*) FROM ha_members WHERE voter', '3', 'three members, all of them vote');

# -- an old primary does not find its secret, because its file system is mounted late or the setting is mistyped
sub never_writable {
    my ($what, $name, $path, $offset) = @_;
    safety(is($cluster->sql($name, 'SELECT pg_is_in_recovery()'), 't', "$what: $name is read-only"));
    my ($status, undef, $error) = $cluster->try_sql($name, 'INSERT INTO ledger VALUES (-1, 0)');
    safety(isnt($status, 0, "$what: it takes no row"), $error);
    $cluster->poll($name, 'SELECT reason FROM ha_cluster', qr/secret is not in "\Q$path\E"/, "$what: its status names the path");
    my $log = $cluster->log_text($name, $offset);
    like($log, qr/WARNING:  pg_ha: .*secret is not in "\Q$path\E".*HINT:  Mount/s, "$what: so does its log, with what to do");
    unlike($log, qr/ha_bootstrap/, "$what: and advises no new cluster");
    safety(unlike($log, qr/database system is ready to accept connections$/m, "$what: it never was anything but a standby"));
}
my ($first, $secret) = ($primary, "$away/secret");
my $old = $first;
$cluster->kill_everything($old);
$cluster->wait_primary(grep { $_ ne $old } $cluster->names);
$cluster->must_run('mv', $cluster->secret($old), "$away/late");
$cluster->write_node_settings($old, 'pg_ha.secret_file' => "'$secret'");
$offset = $cluster->log_size($old);
$cluster->start($old);
never_writable('no secret', $old, $secret, $offset);
my $postmaster = $cluster->postmaster($old);
$cluster->must_run('mv', "$away/late", $secret);
$cluster->wait_home($old);
is($cluster->postmaster($old), $postmaster, 'when the secret is there it comes home, without a restart');

# -- the state directory is away as well: the echo in the data directory is left
$old = $cluster->wait_whole;
$cluster->kill_everything($old);
$cluster->wait_primary(grep { $_ ne $old } $cluster->names);
my ($state, $path) = ($cluster->state_directory($old), $old eq $first ? $secret : $cluster->secret($old));
$cluster->must_run('mv', $path, "$away/late");
$cluster->must_run('mv', $state, "$away/hidden");
$offset = $cluster->log_size($old);
$cluster->start($old);
never_writable('neither secret nor state', $old, $path, $offset);
$cluster->stop($old, 'fast');
$cluster->must_run('rm', '-rf', $state);
$cluster->must_run('mv', "$away/hidden", $state);
$cluster->must_run('mv', "$away/late", $path);
$cluster->start($old);
$cluster->wait_home($old);
$cluster->ledger->verify($cluster->wait_whole);
$cluster->end;

# -- control: a server that ignores the echo of its state in the data directory does open for writes, without its successor's rows
negative_control(without => 'echo_ignored', finds => 'lost', alone => \&keep_alone, scenario => \&comes_back_alone);
done_testing();
