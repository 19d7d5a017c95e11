# SPDX-License-Identifier: PostgreSQL
#
# Somebody opens a standby for writes without pg_ha, and later starts it as a member again.  No node worker has seen that, and
# the server has the most WAL of the primary's timeline, by the numbers.  It must not be elected: the primary's commits are not there.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use Test::More;

# Paris comes back with WAL of its own, when london has just died.
sub paris_returns {
    my ($end, %options) = @_;
    my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '1s'\n", %options);
    $cluster->start_all;
    london_leads($cluster);
    $cluster->stop('paris');
    $cluster->ledger->start(qw(london rome));
    $cluster->ledger->wait(50, 'without paris');
    $cluster->ledger->stop;
    {
        local $cluster->node('paris')->{command} = [ "$cluster->{bindir}/postgres", '-D', $cluster->data('paris'), map { ('-c', $_) }
            'shared_preload_libraries=', 'synchronous_standby_names=' ];
        unlink $cluster->data('paris') . '/standby.signal' or die "unlink: $!";
        $cluster->start('paris');
    }
    my $ahead = $cluster->sql('london', q{SELECT pg_current_wal_lsn() + 1000000});
    $cluster->sql('paris', 'CREATE TABLE by_hand (n int)');
    $cluster->until_true(60, 'paris has more WAL than london', sub {
        $cluster->sql('paris', 'INSERT INTO by_hand SELECT generate_series(1, 20000)');
        return $cluster->sql('paris', "SELECT pg_current_wal_flush_lsn() > '$ahead'") eq 't';
    });
    $cluster->kill_everything('london');
    $cluster->stop('paris', $end);
    $cluster->start('paris');
    return $cluster;
}

# Recovery would change the control file, and with it all that tells of a promotion.
sub refuses_unreadable_echo {
    my ($cluster) = @_;
    my $echo = $cluster->data('paris') . '/pg_ha.echo';
    $cluster->stop('paris');
    my $log = $cluster->log_size('paris');
    chmod 0, $echo or die "chmod: $!";
    $cluster->launch('paris');
    $cluster->until_true(60, 'paris has ended', sub { !PgHaCluster::is_running($cluster->postmaster('paris')) });
    like($cluster->log_text('paris', $log), qr/FATAL: .*pg_ha\.echo.*HINT:  Make sure that the server's user can read and write it/s,
        'it does not start without reading its echo, and says what to do');
    chmod 0600, $echo or die "chmod: $!";
    $cluster->start('paris');
    $cluster->wait_standby_of('paris', $cluster->wait_primary(qw(london rome)));
}

for my $end (qw(fast immediate)) {
    my $cluster = paris_returns($end);
    $cluster->wait_log('paris', qr/is not usable: the server was promoted manually, or has run as a primary without pg_ha/, "$end stop: paris has no vote");
    is(promoted_within($cluster, 4, qw(paris rome)), undef, 'nobody is elected');
    $cluster->start('london');
    my $primary = $cluster->wait_primary(qw(london rome));
    $cluster->wait_standby_of('paris', $primary, 120);
    $cluster->ledger->verify($primary);
    is($cluster->sql('paris', q{SELECT to_regclass('by_hand') IS NULL}), 't', 'paris is home, without what it wrote');
    refuses_unreadable_echo($cluster) if $end eq 'fast';
    $cluster->end;
}

# -- control: a start gate that does not look lets paris win
my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
SKIP: {
    skip('needs the module of `make planted-module`, as scripts/test has it', 1) unless -x "$planted/postgres";
    local $ENV{PG_HA_PLANTED_BUG} = 'by_hand_unnoticed';
    my $cluster = paris_returns('fast', bindir => $planted, settings => "pg_ha.lease_duration = '1s'\npg_ha.min_sync_standbys = 0\n");
    $cluster->until_true(60, 'paris is promoted', sub { ($cluster->try_sql('paris', 'SELECT pg_is_in_recovery()'))[1] eq 'f' });
    my (undef, $found) = $cluster->ledger->count('paris');
    cmp_ok($found->{lost}, '>=', 50, 'planted: paris is elected, and acknowledged rows are lost');
}
done_testing();
