# SPDX-License-Identifier: PostgreSQL
#
# The power fails right before a flush of a vote, a promotion, a configuration change, a rewind or a re-clone, on one,
# two or all members. No acknowledged row is lost, and afterwards every table is the same on every member.
#
# By default each step is cut at a few flushes. With PG_HA_EVERY_FLUSH=1, it is cut at each one up to its last.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaPower;
use PgHaScenes;
use PgHaShortForm qw(end_short_form);
use Test::More;

my $why_not = PgHaPower::unavailable();
plan(skip_all => $why_not) if $why_not;
my $every_flush = $ENV{PG_HA_EVERY_FLUSH};
my $cluster = PgHaPower->new(limit => $every_flush ? 3600 : 900, settings => "pg_ha.min_sync_standbys = 1\n");
$cluster->start_all;
make_filler($cluster, 2000);
my $ledger = $cluster->ledger;

sub others {
    my %excluded = map { $_ => 1 } @_;
    return grep { !$excluded{$_} } $cluster->names;
}

# Each step gets the primary and a function that arms members. It returns a check for its own end.
sub fail_primary {
    my ($primary, $arm) = @_;
    my @standbys = others($primary);
    $arm->(@standbys);
    $cluster->cut_power($primary);
    return sub { defined $cluster->find_primary(@standbys) };
}

sub change_configuration {
    my ($primary, $arm) = @_;
    my $size = 100 + $cluster->{changes}++;
    $arm->($primary);
    $cluster->start_program('ha_set', "$cluster->{bindir}/psql", '-Xqc', "SELECT ha_set('retention_size', '${size}MB')",
        'postgresql://postgres@' . $cluster->addresses($primary));
    my $in_force = "SELECT config_in_force FROM ha_cluster, ha_settings WHERE value = '${size}MB'";
    return sub { ($cluster->try_sql($primary, $in_force, 2))[1] eq 't' };
}

sub has_rejoined {
    my ($name) = @_;
    my $log = $cluster->log_size($name);
    return sub { $cluster->log_text($name, $log) =~ /pg_ha_rejoin: done/ };
}

sub rewind {
    my ($primary, $arm) = @_;
    $cluster->diverge($primary, 500);
    $cluster->cut_power($primary);
    my $new = $cluster->wait_primary(others($primary));
    $cluster->sql($new, 'UPDATE filler SET text = random() WHERE id % 3 = 0');
    $arm->($primary);
    my $done = has_rejoined($primary);
    $cluster->launch($primary);
    return $done;
}

sub reclone {
    my ($primary, $arm) = @_;
    my $standby = (others($primary))[ $cluster->{clones}++ % 2 ];
    $arm->($standby);
    my $done = has_rejoined($standby);
    $cluster->try_sql($standby, 'SELECT ha_reinit()');
    return $done;
}

# Returns false if the step has fewer flushes.
sub cut_at {
    my ($step, $process, $number) = @_;
    my $primary = $cluster->wait_whole(120);
    $ledger->start;
    $ledger->wait(20, 'before the power loss');
    my @armed;
    my $is_done = $step->($primary, sub {
        @armed = @_;
        $cluster->arm_crash($_, before => 'fsync', process => $process, number => $number, path => '*') for @armed;
    });
    my $hanging;
    $cluster->until_true(120, "the step ends, or reaches flush $number of $process", sub {
        ($hanging) = grep { $cluster->crash_point_reached($_) } @armed;
        return $hanging || $is_done->();
    });
    $cluster->disarm_crash($_) for @armed;
    my @cut = ($hanging // $armed[0], others($hanging // $armed[0]))[ 0 .. $cluster->{cuts}++ % 3 ];
    note("cutting the power of @cut at flush $number of $process");
    $cluster->cut_power(@cut);
    # Another armed member may hang at the same point.
    $cluster->kill_everything($_) for grep { my $name = $_; !grep { $_ eq $name } @cut } @armed;
    $cluster->disarm_crash($_) for @armed;    # it may have reached the point meanwhile
    $cluster->launch($_) for grep { !PgHaCluster::own_processes($cluster->postmaster($_)) } $cluster->names;

    $primary = $cluster->wait_whole(120);
    $ledger->wait(20, 'after the power loss');
    $ledger->stop;
    $cluster->wait_standby_of($_, $primary, 120) for others($primary);
    $ledger->verify($primary);
    $cluster->compare_data($primary, [ $cluster->names ], qw(ledger filler pg_proc pg_attribute));
    return defined $hanging;
}

for my $case (
    [ 'a vote', \&fail_primary, 'node', 1, 2 ],
    [ 'a promotion', \&fail_primary, 'startup', 2, 5 ],
    [ 'a configuration change', \&change_configuration, 'node', 2 ],
    [ 'a rewind', \&rewind, 'pg_ha_rejoin', 9, 40, 48 ],
    [ 'a re-clone', \&reclone, 'pg_ha_rejoin', 6, 14 ],
) {
    my ($what, $step, $process, @numbers) = @$case;
    my $reached = 0;
    if ($every_flush) {
        $reached++ while cut_at($step, $process, $reached + 1);
    } else {
        $reached = grep { cut_at($step, $process, $_) } @numbers;
    }
    cmp_ok($reached, '>', 0, "the power failed at $reached flushes of $what");
    end_short_form();
}

# The watermark is not flushed, so it can only be too low.
unlike($cluster->log_text($_), qr/WAL is damaged/, "$_ never took its WAL for damaged") for $cluster->names;
done_testing();
