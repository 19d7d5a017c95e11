# SPDX-License-Identifier: PostgreSQL
#
# An operator takes a server out of play.  A fenced one turns clients away, keeps its vote and never leads, over restarts and
# failovers, until that is ended.  When one of three was removed, the two that are left protect what was acknowledged.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use PgHaSession;
use Test::More;

my $cluster = PgHaCluster->new(limit => 600, http => 1);
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
$cluster->sql('london', 'CREATE ROLE app LOGIN');
my $app = 'user=app port=' . $cluster->node('rome')->{port};
sub through { return ('-d', $ctl->conninfo(@_)); }
sub answers { return join ' ', map { PgHaHttp::status($cluster, 'rome', $_) } qw(/replica /read-only /readiness /health); }
sub of_app { my $session = PgHaSession->new($cluster, $app); $session->begin('SELECT 42'); return $session->answer; }

# -- the order is refused, and nothing has changed
$ctl->says(1, qr{no member of the cluster is called "berlin".*^HINT}ms, 'a stranger', qw(fence berlin), through('paris'));
$ctl->says(1, qr{london is the primary.*^HINT:.*switchover}ms, 'the primary', qw(fence london), through('paris'));
$ctl->says(4, qr{no member was named.*^HINT}ms, 'nobody', 'fence');
my (undef, undef, $err) = $cluster->try_sql('paris', q{SELECT ha_fence('rome')});
like($err, qr{this server is not the primary.*Call it on "london"}s, 'a standby says where');
$cluster->until_true(30, 'rome takes reads', sub { answers() eq '200 200 200 200' });
$cluster->poll('rome', q{SELECT count(*) FROM pg_roles WHERE rolname = 'app'}, 1, 'rome knows the application');
my $open = PgHaSession->new($cluster, $app);
$open->begin('SELECT 41');
is($open->answer, 41, 'which has a session there');

# -- a standby is fenced
$ctl->says(0, qr{^rome is fenced$}, 'fence, asked of a standby', qw(fence rome --reason), 'bad disk', through('paris'));
is($cluster->sql('london', q{SELECT fenced, in_sync_set, voter, (SELECT failover_possible FROM ha_cluster) FROM ha_members WHERE name = 'rome'}),
    't|f|t|t', 'no commit waits for it; it keeps its vote, so another server can still take over');
$ctl->says(0, qr{^rome is fenced$}, 'once more', qw(fence rome --reason), 'bad disk', through('rome'));
$cluster->until_true(20, 'checks are told', sub { answers() eq '503 503 503 200' });
like(of_app(), qr{sessions are not accepted now: an operator has fenced this server \(bad disk\).*HINT:.*pg_hactl unfence rome}s, 'new sessions are refused');
$open->begin('SELECT 41');
like($open->answer, qr{57P01: terminating connection: an operator has fenced this server}, 'an open one ends with its next statement');
is($cluster->sql('rome', 'SELECT 1'), 1, 'a superuser may look');
$ctl->says(1, qr{rome is fenced by an operator.*rome: fenced by an operator \(bad disk\)}s, 'the status shows it', 'status', through('paris'));
like((PgHaHttp::ask($cluster, 'london', '/metrics'))[1], qr{pg_ha_member_fenced\{.*member="rome"\} 1$}m, 'so does the metric');
$ctl->says(1, qr{rome is fenced by an operator.*^HINT}ms, 'nobody hands over to it', qw(switchover --to rome), through('paris'));

$cluster->ledger->start;
$cluster->ledger->wait(100, 'before');
$cluster->freeze('rome');
$cluster->ledger->wait(200, 'while rome stands still');
$cluster->thaw('rome');
$cluster->stop('rome');
$cluster->start('rome');
like(of_app(), qr{an operator has fenced this server}, 'the fence holds over a restart');
$cluster->wait_standby_of('rome', 'london');

# -- a failover in which it has more WAL than the only one that may lead
$cluster->keep_standbys('london');
$cluster->hold_stream('london', 'paris');
$cluster->sql('london', q{SET synchronous_commit = local; CREATE TABLE more AS SELECT generate_series(1, 1000)});
my $end = $cluster->sql('london', 'SELECT pg_current_wal_flush_lsn()');
$cluster->poll('rome', "SELECT pg_last_wal_receive_lsn() >= '$end'", 't', 'rome has what paris lacks');
$cluster->kill_everything('london');
is($cluster->wait_primary(qw(paris rome)), 'paris', 'paris leads');
$cluster->poll('paris', 'SELECT reason FROM ha_cluster', qr/^commits wait: .*london/, 'no commit counts on the fenced standby');
$cluster->poll('rome', q{SELECT count(*) FROM ha_events WHERE reason ~ 'majority would vote|elected in term'}, 0, 'rome has not stood');
$cluster->start('london');
$cluster->wait_standby_of($_, 'paris') for qw(london rome);
$cluster->ledger->wait(100, 'on paris');
like(of_app(), qr{an operator has fenced this server \(bad disk\)}, 'the fence holds with another primary');

# -- the fence ends
$ctl->says(0, qr{^rome is not fenced$}, 'unfence', 'unfence', 'rome', through('london')) for 1, 2;
$cluster->poll('paris', q{SELECT fenced, in_sync_set FROM ha_members WHERE name = 'rome'}, 'f|t', 'commits wait for it again');
$cluster->until_true(20, 'it takes reads', sub { answers() eq '200 200 200 200' });
is(of_app(), 42, 'also of the application');
$cluster->freeze($_) for qw(london rome);
$cluster->poll('paris', q{SELECT lease_left FROM ha_cluster}, '00:00:00', 'paris is alone');
(undef, undef, $err) = $cluster->try_sql('paris', q{SELECT ha_fence('rome')});
like($err, qr{cannot fence the member: the primary is fenced: .*HINT}s, 'without a majority nothing is ordered');
$cluster->thaw($_) for qw(london rome);
$cluster->ledger->wait(100, 'in the end');

# -- one of three servers is removed: of the other two only the primary votes
my $primary = $cluster->wait_whole;
my ($gone, $standby) = grep { $_ ne $primary } $cluster->names;
$cluster->kill_everything($gone);
$cluster->poll($primary, "SELECT liveness FROM ha_members WHERE name = '$gone'", 'unreachable', "$gone is away");
$cluster->poll($primary, "SELECT ha_remove_member('$gone')", "$gone is no member any more", "$gone is removed");
$cluster->poll($primary, 'SELECT voters, failover_reason FROM ha_cluster', qr{^1\|.*needs three voters, there is 1: add a server or a witness},
    'only the primary votes, and says what is missing');
$cluster->ledger->wait(100, 'two');

# -- the standby of the pair is lost: the primary goes on
$cluster->kill_everything($standby);
$cluster->ledger->wait(100, 'the primary alone');
$cluster->start($standby);
$cluster->wait_standby_of($standby, $primary);
$cluster->poll($primary, 'SELECT write_quorum FROM ha_cluster', 2, "commits wait for $standby again");
$cluster->ledger->wait(100, 'two again');

# -- the primary of the pair is lost: the standby has everything, and says what to do
$cluster->kill_everything($primary);
$cluster->poll($standby, 'SELECT reason FROM ha_cluster',
    "there is no primary: $primary is unreachable; if $primary is permanently lost, run SELECT ha_failover(accept_data_loss => true) here",
    'the standby says how to go on');
my $sql = 'SELECT ha_failover(accept_data_loss => true)';
$cluster->until_true(60, "$standby is the primary", sub { ($cluster->try_sql($standby, $sql, 70))[1] =~ /$standby is the primary/ });
$cluster->ledger->wait(100, "$standby alone");
$cluster->ledger->verify($standby);
done_testing();
