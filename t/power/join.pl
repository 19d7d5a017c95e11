# SPDX-License-Identifier: PostgreSQL
#
# ha_join() is interrupted before each rename: on paris by a power loss, and on rome, which has a separate pg_wal, by
# SIGKILL. Up to the shutdown, the old server comes back. From then on, the next start continues the join.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaPower;
use PgHaSqlJoin;
use Test::More;

my $why_not = PgHaPower::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaPower->new(settings => $PgHaSqlJoin::settings, limit => 900);
invite_from($cluster, 'london');
my %interrupt = (paris => sub { $cluster->cut_power('paris') }, rome => sub { $cluster->crash('rome') });
my $not_a_relation = '*[!0-9m]';    # each file of global has a rename of its own

sub call_join {
    my ($name) = @_;
    my $node = $cluster->node($name);
    return $cluster->start_program('psql', sub {
        exec "$cluster->{bindir}/psql", qw(-X -U postgres -h), $node->{host}, '-p', $node->{port}, '-c',
            join_statement($cluster);
    });
}

# Returns false if the server has become a standby instead.
sub reaches_crash_point {
    my ($name) = @_;
    $cluster->until_true(60, "$name stops at the crash point, or has joined",
        sub { $cluster->crash_point_reached($name) || $cluster->rejoin_phase($name) eq 'done' });
    return $cluster->crash_point_reached($name);
}

# Each attempt to copy starts over, so it counts as no change.
sub layout {
    my ($name) = @_;
    return 'cloning' if $cluster->rejoin_phase($name) eq 'cloning';
    my $paths = $cluster->must_run('find', $cluster->mount_point($name), qw(-maxdepth 3 -name lost+found -prune -o),
        qw(-not -name *.partial -not -name *.new -not -name *.crash* -not -name postmaster.pid -print));
    return join "\n", $cluster->rejoin_phase($name), sort split /\n/, $paths;
}

for my $name (qw(paris rome)) {
    my $data = $cluster->data($name);
    $cluster->init($name);
    if ($name eq 'rome') {
        rename "$data/pg_wal", "$data.wal" or die "rename: $!\n";
        symlink "$data.wal", "$data/pg_wal" or die "symlink: $!\n";
    }
    start_empty_server($cluster, $name);

    for my $point ([ before => 'rename', path => '*/rejoin' ], [ after => 'rename', path => '*/previous_settings' ]) {
        $cluster->arm_crash($name, @$point);
        call_join($name);
        $cluster->until_true(60, 'the call stops', sub { $cluster->crash_point_reached($name) });
        $interrupt{$name}->();
        $cluster->start($name);
        is_old_server($cluster, $name, "$name, @$point: the old server comes back");
    }

    # A step that has changed nothing is repeated by the next start, which then stops one rename later.
    my ($number, $before, %phases) = (1, '');
    $cluster->arm_crash($name, before => 'rename', process => 'pg_ha_rejoin', path => $not_a_relation);
    call_join($name);
    while (reaches_crash_point($name)) {
        $interrupt{$name}->();
        $phases{ $cluster->rejoin_phase($name) }++;
        my $after = layout($name);
        ($number, $before) = ($after eq $before ? $number + 1 : $number > 2 ? 2 : $number, $after);
        $cluster->arm_crash($name, before => 'rename', process => 'pg_ha_rejoin', path => $not_a_relation,
            number => $number);
        $cluster->launch($name);
    }
    $cluster->disarm_crash($name);
    note(join ', ', map {"$phases{$_} in $_"} sort keys %phases);
    is(join(' ', sort keys %phases), 'cloning requested swapping', "$name was interrupted in each phase");
    cmp_ok($phases{swapping}, '>', 40, '... and at each directory that it moves');
    has_joined($cluster, $name, "$name is a member");
}
is(readlink $cluster->data('rome') . '/pg_wal', $cluster->data('rome') . '.wal', 'the WAL stays on its disk');
$cluster->wait_whole;
$cluster->sql('london', 'CREATE EXTENSION amcheck');
$cluster->compare_data('london', [qw(paris rome)], 'orders');

for my $name (qw(paris rome)) {
    $cluster->stop($name);
    my $old = $cluster->data($name) . '.before_join';
    $cluster->must_run('cp', $cluster->data($name) . '/node.conf', $old);    # an included file stays where it is
    my $answer = $cluster->must_run('sh', '-c', 'echo "TABLE pg_extension" | "$0" --single -D "$1" postgres',
        "$cluster->{bindir}/postgres", $old);
    like($answer, qr/extname = "pg_ha"/, "the old server of $name still starts");
}
done_testing();
