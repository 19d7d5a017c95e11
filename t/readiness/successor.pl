# SPDX-License-Identifier: PostgreSQL
#
# A failover goes to the standby without a defect, even if the other standby has more WAL.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaChanges;
use PgHaShortForm qw(end_short_form);
use Test::More;

# One standby lacks the application's line in pg_hba.conf, and alone has the last row. Returns the winner, both
# standbys and the old primary.
sub fail_over_with_flawed_standby {
    my ($cluster) = @_;
    my $old = $cluster->wait_whole;
    my ($flawed, $flawless) = grep { $_ ne $old } $cluster->names;
    $cluster->edit($flawed, 'pg_hba.conf', sub { s/^.* app .*\n//m });
    $cluster->reload;
    my $defects = q{SELECT string_agg(name || reasons::text, ',') FROM ha_fitness WHERE reasons <> '{}'};
    $cluster->poll($_, $defects, "$flawed\{config_differs}", "$_ knows the defect", 90) for $cluster->names;
    $cluster->hold_stream($old, $flawless);
    ok($cluster->application_writes($old), "$flawed confirms a row");
    $cluster->kill_everything($old);
    my $winner = $cluster->wait_primary($flawed, $flawless);
    $cluster->poll_rows($winner, 'SELECT count(*) FROM ledger', 1, "$winner has that row");
    return ($winner, $flawed, $flawless, $old);
}

my $cluster = PgHaChanges->started;
my ($winner, $flawed, $flawless, $old) = fail_over_with_flawed_standby($cluster);
is($winner, $flawless, 'the standby without a defect is elected') or $cluster->give_up('the wrong member has won');
ok($cluster->application_writes($winner), '... and admits the application');
$cluster->start($old);
$cluster->wait_status(qr/^1: degraded.*$flawed differs from $winner/s, 'the status still blames the right member');
$cluster->end;
end_short_form();

SKIP: {
    my $bindir = $ENV{PG_HA_PLANTED_BINDIR} // '';
    skip('needs the module of `make planted-module`, as scripts/test has it', 1) if !-x "$bindir/postgres";
    local $ENV{PG_HA_PLANTED_BUG} = 'flaws_unranked';
    ($winner, $flawed) = fail_over_with_flawed_standby(PgHaChanges->started(bindir => $bindir));
    is($winner, $flawed, 'control: if defects do not count, the other standby wins');
}

done_testing();
