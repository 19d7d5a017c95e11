# SPDX-License-Identifier: PostgreSQL
#
# The parts of the random walk that need no server: the steps of a seed, shrinking, and the commands in a hint.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(uniq);
use PgHaWalkAdvice;
use PgHaWalkPlan;
use PgHaWalkSteps;
use Test::More;

sub names_in { my (@steps) = @_; return map { (PgHaWalkPlan::parse($_))[0] } @steps; }
sub sorted_names { my (@steps) = @_; return [ sort { $a cmp $b } uniq names_in(@steps) ]; }

my @walks = map { [ PgHaWalkPlan::generate($_, 25) ] } 1 .. 60;
is_deeply([ PgHaWalkPlan::generate(1, 25) ], $walks[0], 'a seed always gives the same steps');
is_deeply([ map { [ PgHaWalkPlan::possible_steps(@$_) ] } @walks ], \@walks, 'each step is possible in its place');
is_deeply(sorted_names(map { @$_ } @walks), [ PgHaWalkPlan::names() ], 'each kind of step is drawn');
is_deeply([ PgHaWalkSteps::names() ], [ grep { !/^site-/ } PgHaWalkPlan::names() ], 'and can be taken');
ok((grep { /^config-undo|:/ } map { @$_ } @walks), 'control: the walks have undos and interruptions');
is_deeply([ grep { /^config-undo|:/ } map { PgHaWalkPlan::generate($_, 25, qw(config-undo interruptions)) } 1 .. 20 ],
    [], 'both can be left out');

# This product fails if a server leaves while backups are set up.
sub fails {
    my (@steps) = @_;
    my $model = PgHaWalkPlan::start();
    for my $at (keys @steps) {
        my ($name) = names_in($steps[$at]);
        return @steps[ 0 .. $at ] if $name eq 'leave-standby' && $model->{backups};
        PgHaWalkPlan::apply($model, $name);
    }
    return;
}
my @long = qw(create:kill@2 join witness-add rotate backup-setup:int@1 join restore-recent switchover config-set
    restore-cleanup leave-standby:int@3);
is("@{[ PgHaWalkPlan::shrink(\@long, \&fails, 20) ]}", 'create join backup-setup leave-standby',
    'a failing list is shrunk to the steps that matter');
is("@{[ PgHaWalkPlan::shrink(\@long, sub { return }, 20) ]}", "@long", 'control: not if no other list fails');

my %commands = (
    'Start it: systemctl start postgresql@15-main' => ['systemctl start postgresql@15-main'],
    'Run: pg_hactl config set a.b=1,2; then pg_hactl restart --rolling.' =>
        [ 'pg_hactl config set a.b=1,2', 'pg_hactl restart --rolling' ],
    'Later: pg_hactl unfence db2. If it is lost: pg_hactl remove db2.' => ['pg_hactl unfence db2'],
    'To re-clone it, run pg_hactl reinit there.' => ['pg_hactl reinit'],
    q{Run "pg_hactl restore --cluster --to '2026-01-02 03:04:05.6+00'" on db2.} =>
        [q{pg_hactl restore --cluster --to '2026-01-02 03:04:05.6+00'}],
    'If it is lost: pg_hactl remove NAME.' => [],
    'Check its storage.' => [],
);
is_deeply([ PgHaWalkAdvice::commands_in($_) ], $commands{$_}, "the commands in: $_") for sort keys %commands;
is(PgHaWalkAdvice::host_in('db1 is down. Run on db2: pg_hactl resume', qw(db1 db2)), 'db2', 'and its host');
done_testing();
