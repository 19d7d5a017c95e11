# SPDX-License-Identifier: PostgreSQL
#
# How scripts/lib/run-tap judges a file, which files it repeats, and what the last lines of a run report.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaHarness;
use Test::More;

my $flaky = 'ok($run > 1, "only the second time")';

subtest 'skips' => sub {
    my $harness = PgHaHarness->new;
    my @result = $harness->run('--jobs', 3, $harness->file(good => 'pass()'),
        $harness->file(absent => 'plan(skip_all => "needs a tool")'),
        $harness->file(partly => 'subtest inner => sub { pass(); SKIP: { skip("needs root", 2) } }'));
    is_deeply([ @result[0, 1] ], [0, 0], 'the run passes');
    like($result[2], qr{^Skipped \(needs a tool\):\n +cases/absent.pl on PostgreSQL 15$}m, 'a skipped file is named');
    like($result[2], qr{^Skipped \(needs root\):\n +a part of cases/partly.pl }m, 'and so is a skip within a subtest');
    like($result[2], qr/^2 passed, 0 failed, 2 skipped\n\z/m, 'the last line counts them');
};

my %failures = (
    'a failed assertion' => 'fail()',
    'an exit status' => 'pass(); done_testing(); exit 5',
    'a signal' => 'pass(); done_testing(); kill KILL => $$',
    'an early end' => 'pass(); require POSIX; POSIX::_exit(0)',
    'no output' => 'require POSIX; POSIX::_exit(0)',
    'a failure, and then a skip' => 'plan(skip_all => "no more") if $run > 1; fail()',
);
for my $what (sort keys %failures) {
    my $harness = PgHaHarness->new;
    my @result = $harness->run($harness->file(bad => $failures{$what}));
    is_deeply([ @result[0, 1], $harness->runs_of('bad') ], [1, 1, 2], "$what fails the run, after one repetition");
    like($result[2], qr{\AFAILED cases/bad.pl .*\n0 passed, 1 failed, 0 skipped\n\z}, 'and is reported');
}

subtest 'the cause of a failure' => sub {
    my $harness = PgHaHarness->new;
    my @result = $harness->run($harness->file(wrong => 'is(41, 42)'), $harness->file(dead => 'die "no server\n"'));
    like($result[2], qr{^FAILED cases/wrong.pl .*got: '41' expected: '42'}m, 'the last lines have the values');
    like($result[2], qr{^FAILED cases/dead.pl .*no server}m, 'or the error that has ended the file');
};

subtest 'flaky files' => sub {
    my $harness = PgHaHarness->new;
    my @result = $harness->run(map { $harness->file($_ => $flaky) } qw(one two));
    is_deeply([ @result[0, 1] ], [0, 0], 'two flaky files do not fail the run');
    my ($log) = $result[2] =~ m{^FLAKY cases/one.pl .*; first log: (.*)$}m;
    like(PgHaCluster::read_file($log), qr/^not ok 1 - only the second time$/m, 'the named log has the failure');
    @result = $harness->run($harness->file(three => $flaky));
    is_deeply([ @result[0, 1] ], [1, 1], 'a third one does, also in a later part of the run');

    $harness = PgHaHarness->new;
    @result = $harness->run(map { $harness->file($_ => $flaky) } qw(one two three));
    is_deeply([ @result[0, 1] ], [1, 1], 'and so do three at a time');
};

subtest 'a failed safety assertion' => sub {
    my $harness = PgHaHarness->new;
    my @result = $harness->run('--jobs', 2, $harness->file(slow => 'sleep 600; pass()'),
        $harness->file(unsafe => "subtest inner => sub { safety($flaky) }"), $harness->file(later => 'pass()'));
    is_deeply([ @result[0, 1] ], [3, 1], 'fails the run, without waiting for another file');
    is_deeply([ map { $harness->runs_of($_) } qw(unsafe later) ], [1, 0], 'no file is repeated or started');
    like($result[2], qr{^FAILED cases/unsafe.pl .*only the second time}m, 'the report names the assertion');
};

subtest 'the time is over' => sub {
    my $harness = PgHaHarness->new;
    my @result = $harness->run(qw(--until 1 --required 1), map { $harness->file($_ => $flaky) } qw(required other));
    is_deeply([ map { $harness->runs_of($_) } qw(required other) ], [2, 0], 'only the required file runs');
    like($result[2], qr{^ +cases/other.pl .*^1 passed, 0 failed, 1 skipped$}ms, 'the other one counts as skipped');
};

for my $options ('--until 1 --required 1 --deadline 1', '--deadline 1') {
    my $harness = PgHaHarness->new;
    my @result = $harness->run(split(' ', $options), $harness->file(late => 'pass()'));
    is($harness->runs_of('late'), 0, 'after the deadline, a required file does not start either');
    is_deeply([ @result[0, 1] ], [1, 1], "that fails a run with $options");
    like($result[2], qr{^FAILED cases/late.pl .*did not run}m, 'and the last lines say so');
}

subtest 'CPU time' => sub {
    my $harness = PgHaHarness->new;
    my $daemon = 'pipe my $in, my $out; if (!fork) { do { 1 for 1 .. 1e5 } until (times)[0] >= 1; exec "true" }';
    $harness->run('--jobs', 2, $harness->file(cheap => 'pass()'),
        $harness->file(server => "$daemon close \$out; <\$in>; pass()"));
    like(PgHaCluster::read_file($harness->dir . '/tap-15/costs.txt'),
        qr{\Acases/server.pl [1-9]\ncases/cheap.pl \d\n\z},
        'a file is charged for a process whose end it has not waited for');
};

{
    local $ENV{PG_HA_TIMEOUT_FACTOR} = 2.5;
    my $harness = PgHaHarness->new;
    my $file = $harness->file(scaled => 'use PgHaTimeouts "scaled"; is(scaled(60), 150); is(scaled(10), 10)');
    is(($harness->run($file))[0], 0, 'the factor applies to a timeout, but not to an asserted duration');
    local $ENV{PG_HA_TIMEOUT_FACTOR} = '1e0';
    is(($harness->run($file))[0], 2, 'an invalid factor is refused');
}

my $t = PgHaHarness::root() . '/t';
for my $list (qw(basic.txt costs.txt version_specific.txt)) {
    my @named = PgHaCluster::read_file("$t/$list") =~ /^([^#\s]+)/mg;
    is_deeply([ @named ? grep { !-f "$t/$_" } @named : 'no file' ], [], "each file of $list exists");
}
done_testing();
