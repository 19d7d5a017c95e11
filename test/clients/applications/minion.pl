# SPDX-License-Identifier: PostgreSQL
#
# A Mojolicious application with the job queue Minion, which uses LISTEN and unlogged tables.
use Mojolicious::Lite -signatures;
use Time::HiRes qw(sleep);
use strict;
use warnings;

STDOUT->autoflush(1);
plugin Minion => { Pg => $ENV{DATABASE_URL} };
app->log->level('warn');
app->minion->add_task(work => sub ($job, $number) {
    say "holding $number" if -e 'hold';
    do { sleep 0.1 } while -e 'hold';
    say "done $number";
});

my ($command) = @ARGV;
app->minion->stats if $command eq 'install';
app->start(qw(minion worker --jobs 4)) if $command eq 'worker';
while ($command eq 'user' && defined(my $number = readline STDIN)) {
    chomp $number;
    say eval { app->minion->enqueue(work => [$number], { attempts => 5 }) } ? "accepted $number" : "failed $@";
}
