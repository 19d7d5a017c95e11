# SPDX-License-Identifier: PostgreSQL
#
# For scripts/bench config: the time of a change of the cluster's configuration, and from its commit until a new
# session on each of three members has the value.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use PgHaConfig;
use PgHaSession;
use Test::More;
use Time::HiRes qw(time sleep);

Test::More->builder->output(\*STDERR);
my $rounds = shift;
my $cluster = PgHaConfig->new(settings => "fsync = on\n", limit => 300 + 10 * $rounds);
$cluster->start_with_roles;
my $session = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node('london')->{port});
my (@validation, @effect);
for my $round (1 .. $rounds) {
    my $value = 5000 + 1024 * $round . 'kB';
    sleep rand 0.1;    # so that the commit falls anywhere between two polls of the workers
    my $began = time;
    my $version = $session->ask("BEGIN; SELECT ha_config_replace('work_mem = $value', 'host all u$round all reject')");
    $cluster->give_up("the change failed: $version") if $version ne $round;
    my $validated = time;
    $session->ask('COMMIT');
    for my $name ($cluster->names) {
        sleep 0.002 while $cluster->sql($name, 'SHOW work_mem') ne $value;
    }
    push @validation, $validated - $began;
    push @effect, time - $validated;
}
$session->leave;
for my $row (['validation', @validation], ['commit until in effect', @effect]) {
    my ($name, @seconds) = @$row;
    my @ms = sort { $a <=> $b } map { 1000 * $_ } @seconds;
    printf "%-24s %d rounds, median %.0f ms, maximum %.0f ms\n", $name, scalar @ms, $ms[$#ms / 2], $ms[-1];
}
done_testing();
