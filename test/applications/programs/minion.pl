# SPDX-License-Identifier: PostgreSQL
#
# A Mojolicious application with the job queue Minion, which uses LISTEN and unlogged tables.
use Mojolicious::Lite -signatures;
use Time::HiRes qw(sleep time);
use strict;
use warnings;

STDOUT->autoflush(1);
plugin Minion => { Pg => $ENV{DATABASE_URL} };
app->log->level('warn');
app->minion->add_task(work => sub ($job, $number) { sleep 1; say "done $number"; });

my ($command) = @ARGV;
app->minion->stats if $command eq 'install';
app->start(qw(minion worker --jobs 4)) if $command eq 'worker';
while ($command eq 'user') {
    my $number = int 1000 * time;
    say eval { app->minion->enqueue(work => [$number], { attempts => 5 }) } ? "accepted $number" : "failed $@";
    sleep 0.5;
}
