# SPDX-License-Identifier: PostgreSQL
#
# Members prove themselves by the cluster's secret, or by certificates.  While a client writes, the secret is changed, certificates take its place,
# are renewed, and go again: nobody loses its lease for it.  Strangers get nowhere.  The openssl commands are those of docs/security.md.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaSession;
use PgHaWitness;
use Test::More;

# A host for each member: 127.0.0.1 is london's alone.
my %host = (london => '127.0.0.1', paris => '127.0.0.2', athens => '127.0.0.3');
{ no warnings 'redefine'; *PgHaCluster::host_of = sub { return $host{ $_[1] } // '127.0.0.9' }; }
my ($section) = PgHaCluster::from_tree('docs/security.md') =~ /^### Creating certificates\n(.*?)^##/ms;
my @advised = $section =~ /^(openssl .*)$/mg;
is(scalar @advised, 3, 'security.md tells how to make an authority and a certificate');

my $cluster = PgHaCluster->new(nodes => [qw(london paris)], files => ['pg_ha_witness'], settings => "pg_ha.lease_duration = '1s'\n");
start_two_and_witness($cluster);
my $dir = $cluster->dir;
my @members = qw(athens london paris);
my %secret = (athens => witness_directory($cluster, 'athens') . '/secret', map { $_ => $cluster->secret($_) } qw(london paris));
my ($cluster_line, $old) = PgHaCluster::read_file($secret{london}) =~ /\A(cluster \w+\n)(secret \w+\n)\z/ or die 'an unknown form';

sub give_secret {
    my ($text, $accepted) = @_;
    for my $name (@members) {
        my $size = $cluster->log_size($name);
        PgHaCluster::write_file($secret{$name}, $text);
        kill 'HUP', $cluster->postmaster($name);
        $cluster->wait_log($name, qr/secret has changed: $accepted accepted now/, "$name has read it", $size);
        $cluster->ledger->wait(20, "after $name");
    }
}
my $state = q{SELECT term, failover_possible, voters, (SELECT count(*) FROM ha_events WHERE reason LIKE 'fenced%')
    FROM ha_cluster};
sub state_now { return $cluster->sql('london', $state); }

# Just after a member's start, failover_possible can change with its first heartbeats.
sub settled_state { return $cluster->poll('london', $state, qr/\A\d+[|]t[|]/, 'a failover is possible'); }
sub reason { return $cluster->sql($_[0], 'SELECT reason FROM ha_cluster'); }

# -- the secret is changed: first every member, the witness too, accepts the new one beside the old, then each has the new one alone
sub new_secret { return 'secret ' . join('', map { sprintf '%02x', rand 256 } 1 .. 32) . "\n"; }
my $secret_line = new_secret();
$cluster->ledger->start;
$cluster->ledger->wait(50, 'before');
my $before = settled_state();
give_secret("$cluster_line$old$secret_line", 2);
give_secret("$cluster_line$secret_line", 1);
wait_voters($cluster, 'london', 3);
is(state_now(), $before, 'the same term, no lease lost');

# -- one still has the old secret
$cluster->stop('paris', 'fast');
PgHaCluster::write_file($secret{paris}, "$cluster_line$old");
my $size = $cluster->log_size('paris');
$cluster->start('paris');
$cluster->wait_log('paris', qr/no link to peer .*its cluster secret differs from ours/, 'the old secret is refused', $size);
PgHaCluster::write_file($secret{paris}, "$cluster_line$secret_line");
kill 'HUP', $cluster->postmaster('paris');
$cluster->wait_standby_of('paris', 'london');
wait_voters($cluster, 'london', 3);

# -- certificates take the place of the secret
sub openssl {
    my ($place, $command, $name, $alternative) = @_;
    $command =~ s/DNS:db1/$alternative/ if $alternative;
    $command =~ s/\bdb1\b/$name/g if $name;
    $cluster->must_run('sh', '-c', "cd $place && $command");
}
sub authority { mkdir $_[0] or die "$_[0]: $!"; openssl($_[0], $advised[0]); }
sub certificate {
    my ($place, $name, $alternative, $days) = @_;
    openssl($place, $advised[1], $name, $alternative);
    $days //= 365;
    openssl($place, $advised[2] =~ s/-days \d+/-days $days/r, $name);
    chmod 0600, "$place/$name.key";
}
sub files { my ($place, $name) = @_; return (ssl_cert_file => "$place/$name.crt", ssl_key_file => "$place/$name.key", ssl_ca_file => "$place/ca.crt"); }

# As an administrator does it on that member's host.  Nothing: no certificate.
sub configure {
    my ($name, %files) = @_;
    my $size = $cluster->log_size($name);
    if ($name eq 'athens') { write_witness_config($cluster, $name, %files); }
    else { $cluster->write_node_settings($name, map { /^ssl/ ? ("pg_ha.$_" => "'$files{$_}'") : ($_ => $files{$_}) } keys %files); }
    kill 'HUP', $cluster->postmaster($name);
    return $size;
}
my $company = "$dir/company";
authority($company);
certificate($company, $_, "IP:$host{$_}") for @members;
$before = settled_state();
for my $name (@members) {
    my $size = configure($name, files($company, $name));
    $cluster->wait_log($name, qr/authenticates with a certificate that is valid until \d.*the cluster secret is also accepted/, "$name has one", $size);
    $cluster->ledger->wait(20, "after $name");
    $cluster->poll('london', 'SELECT reason FROM ha_cluster', qr/use the cluster secret instead of a certificate: paris/, 'one sees who has none') if $name eq 'london';
}
for my $name (qw(london paris)) {
    $cluster->until_true(20, "$name has links by certificate only", sub { reason($name) !~ /use the cluster secret/ });
}
give_secret($cluster_line, 0);
wait_voters($cluster, 'london', 3);
is(state_now(), $before, 'the same term, no lease lost');
unlike(reason('london'), qr/use the cluster secret/, 'and no link needs the secret');
my $session = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node('london')->{port});
$cluster->sql('paris', "SELECT ha_authorize_request('" . $session->ask('SELECT ha_request_challenge()') . "', 'london', 'resume', '{}')");
is($session->ask(q{SELECT value FROM ha_run_request('postgres', 'resume', '{}')}), 'elections go on', 'certificates carry an authorization, too');
$session->end;

# What is left of the secret's file makes a clone a member that has to prove itself.
my $ctl = PgHaCtl->new($cluster);
my ($rome, $of_london) = ("$dir/rome", $cluster->secret('london'));
$ctl->says(0, qr/./, 'a server is cloned without a secret',
    'clone', '-D', $rome, '--from', $ctl->conninfo('london'), qw(--node-name rome --advertise-address 127.0.0.9), '--secret-file', $of_london);
is(PgHaCluster::read_file("$rome.pg_ha/secret"), $cluster_line, 'and knows its cluster');

# -- strangers have all that is no secret: the cluster's name and its addresses
add_witness($cluster, 'sparta');
sub stays_out {
    my ($what, $text, $here, $there, %files) = @_;
    PgHaCluster::write_file("$dir/sparta/secret", $text);
    write_witness_config($cluster, 'sparta', %files);
    my ($london, $sparta) = map { $cluster->log_size($_) } qw(london sparta);
    start_witness($cluster, 'sparta');
    $cluster->wait_log('london', $here, "$what: london refuses it", $london);
    $cluster->wait_log('sparta', $there, "$what: it is told so", $sparta);
    stop_witness($cluster, 'sparta');
    is($cluster->sql('london', 'SELECT members FROM ha_cluster'), 3, "$what: it is no member");
}
my $other = "$dir/other";
authority($other);
certificate($company, 'web1', 'IP:127.0.0.9');
certificate($other, 'sparta', 'IP:127.0.0.9');
stays_out('the secret alone', "$cluster_line$secret_line", qr/it authenticates with the cluster secret, but this member accepts only certificates/,
    qr/this one needs one, too/);
stays_out('another host of the company', $cluster_line, qr/the certificate matches no member's host.*It is for "127\.0\.0\.9"/,
    qr/it refused this node: the certificate matches no member's host/,
    files($company, 'web1'));
stays_out('another authority', $cluster_line, qr/refused a connection from .*(not trust|not trusted)/,
    qr/no link to peer .* certificate is not trusted/, files($other, 'sparta'));

# -- a certificate is of yesterday, and shown by who does not look at it himself
certificate($company, 'old', "IP:$host{paris}", 0);
$size = $cluster->log_size('london');
my $port = $cluster->node('london')->{peer_port};
PgHaCluster::run_command(10, 'sh', '-c', "sleep 1; openssl s_client -connect $host{london}:$port -cert $company/old.crt -key $company/old.key </dev/null");
$cluster->wait_log('london', qr/refused a connection from \S+: its certificate has expired/, 'an expired one is refused', $size);

# -- the host that was refused is expected: it joins
PgHaCluster::write_file("$dir/sparta/secret", $cluster_line);
write_witness_config($cluster, 'sparta', files($company, 'web1'));
start_witness($cluster, 'sparta');
my @expected = ('pg_ha.peers' => "'" . join(', ', map { "$_->{host}:$_->{peer_port}" } map { $cluster->node($_) } qw(london paris sparta)) . "'");
configure('london', files($company, 'london'), @expected);
$cluster->poll('london', 'SELECT members FROM ha_cluster', 4, 'a host in pg_ha.peers is let in');
$cluster->poll('paris', q{SELECT liveness FROM ha_members WHERE name = 'sparta'}, 'alive', 'by the other members, too');
stop_witness($cluster, 'sparta');
$cluster->until_true(30, 'it can be removed', sub { ($cluster->try_sql('london', q{SELECT ha_remove_member('sparta')}))[0] == 0 });
is(state_now(), $before, 'still the same term, and no lease lost');

# -- a certificate is renewed; others can read its key at first
sub shown {
    my $name = shift // 'paris';
    my $at = "$host{$name}:" . $cluster->node($name)->{peer_port};
    return $cluster->must_run('sh', '-c', "openssl s_client -connect $at </dev/null 2>/dev/null | openssl x509 -noout -serial");
}
my $first = shown();
my $links = $cluster->log_size('london');
certificate($company, 'paris', "IP:$host{paris}", 3);
chmod 0644, "$company/paris.key";
$size = configure('paris', files($company, 'paris'));
$cluster->wait_log('paris', qr/certificate was not reloaded: key file "\S+" can be read by others.*HINT:  chown/s, 'a key that others can read is refused', $size);
is(shown(), $first, 'and the old certificate goes on');
$ctl->says(1, qr{FAIL +certificate .*can be read by others.*chown}s, 'pg_hactl doctor says so, too', 'doctor', '-D', $cluster->data('paris'));
$size = $cluster->log_size('paris');
chmod 0600, "$company/paris.key";
$cluster->wait_log('paris', qr/authenticates with a certificate/, 'a renewed one is taken without a reload', $size);
isnt(shown(), $first, 'and shown');
like(($ctl->run('doctor', '-D', $cluster->data('paris')))[1], qr{^ok +certificate }m, 'which pg_hactl doctor likes');
unlike($cluster->log_text('london', $links), qr/(lost link|connected to) peer "paris"/, 'no link was lost for it');
$cluster->poll('paris', q{SELECT round(value / 86400), problem FROM ha_health WHERE "check" = 'certificate_seconds_left'}, qr/^3\|$/,
    'ha_health counts the days of the new one');
is($cluster->sql('london', q{SELECT count(*) FROM ha_health WHERE "check" = 'certificate_seconds_left' AND value > 300 * 86400 AND problem IS NULL}),
    1, 'and those of the others');
$first = shown('athens');
{
    local $ENV{LD_PRELOAD} = $cluster->{bindir} =~ s{bin$}{lib/wrong_clock.so}r;
    local $ENV{PG_HA_CLOCK_AHEAD} = -363 * 86_400;
    certificate($company, 'athens', "IP:$host{athens}");
}
$cluster->until_true(30, 'the witness loads a renewed certificate, too', sub { shown('athens') ne $first });
my $expiry = q{SELECT round(value / 86400), problem FROM ha_health WHERE "check" = 'certificate_seconds_left'};
$cluster->poll($_, $expiry, '2|the certificate of witness athens expires in 2.0 days', "$_ warns for the witness") for qw(london paris);
certificate($company, 'athens', "IP:$host{athens}", 100);
$cluster->poll('london', $expiry, '100|', 'a renewal ends that warning');
is(state_now(), $before, 'and costs no lease');

# -- a failover without any secret
$cluster->kill_everything('london');
is($cluster->wait_primary('paris'), 'paris', 'paris takes over');
$cluster->ledger->wait(20, 'after the failover');
$cluster->start('london');
$cluster->wait_home('london');
wait_voters($cluster, 'paris', 3);

# -- and back to a secret, a new one
give_secret($cluster_line . new_secret(), 1);
for my $name (@members) {
    $size = configure($name);
    $cluster->wait_log($name, qr/members authenticate with the cluster secret only/, "$name has no certificate any more", $size);
    $cluster->ledger->wait(20, "after $name");
}
wait_voters($cluster, 'paris', 3);
$cluster->ledger->verify('paris');
done_testing();
