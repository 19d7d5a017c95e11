# SPDX-License-Identifier: PostgreSQL
#
# A fourth server comes to a healthy cluster with something that is not right: a name, a secret, data or a state of others.  It is
# refused with a clear line on both sides, and the cluster stays as it was.  A backup is a server of its own until somebody says otherwise.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use File::Path qw(remove_tree);
use PgHaShortForm qw(end_short_form);
use Test::More;

my $cluster = PgHaCluster->new(nodes => [qw(london paris rome stranger)], limit => 420);
my @members = qw(london paris rome);
my ($data, $state) = ($cluster->data('stranger'), $cluster->state_directory('stranger'));
my ($grants) = PgHaCluster::documented_grants();
$cluster->start_first;
$cluster->sql('london', "CREATE ROLE replicator REPLICATION LOGIN; $grants; GRANT pg_monitor TO replicator");
for my $name (qw(paris rome)) {
    $cluster->clone($name, 'london');
    $cluster->start($name);
}
sub three_vote { $cluster->poll('london', 'SELECT failover_possible, voters FROM ha_cluster', 't|3', $_[0]); }
sub identity { return $cluster->sql('london', "SELECT node_id FROM ha_members WHERE name = '$_[0]'"); }
three_vote('three vote');
$cluster->ledger->start(@members);
$cluster->ledger->wait(50, 'before');
my $term = $cluster->sql('london', 'SELECT term FROM ha_cluster');

sub stranger_is_called {
    my ($name) = @_;
    $cluster->write_node_settings('stranger', 'pg_ha.node_name' => $name);
}
sub still_healthy {
    my ($what) = @_;
    $cluster->ledger->wait(50, $what);
    $cluster->poll('london', "SELECT ha_is_primary() AND failover_possible AND voters = 3 AND term = $term FROM ha_cluster", 't', "$what: the cluster is as it was");
}
my $own = 0;    # where the stranger's log goes on
sub throw_away {
    $cluster->stop('stranger', 'fast');
    remove_tree($data, $state);
    $own = $cluster->log_size('stranger');
}

# -- who may copy the data may not therefore rule the cluster: no backup has its secret, and the members' role cannot read it
my ($key) = PgHaCluster::read_file($cluster->secret('london')) =~ /^secret (\w{64})$/m;
ok($key, 'there is a secret');
sub as_replicator {
    my ($query) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command(20, "$cluster->{bindir}/psql", qw(-XAtq -h 127.0.0.1 -U replicator -d postgres -p),
        $cluster->node('london')->{port}, '-c', $query);
    return $status == 0 ? $out : $err;
}
like(as_replicator("SELECT length(pg_read_binary_file('PG_VERSION'))"), qr/^\d+$/, 'it may read files of the data directory');
unlike(as_replicator("SELECT pg_read_binary_file('$_')"), qr/^\\x/, "but not $_") for $cluster->secret('london'), 'pg_ha.secret', '../london.pg_ha/secret';
sub back_up {
    remove_tree($data, $state);
    $cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', $data, qw(-h 127.0.0.1 -U replicator -c fast --no-sync -p), $cluster->node('london')->{port});
}
back_up();
my ($found) = (PgHaCluster::run_command(60, 'grep', '-rla', $key, $data))[1];
is($found, '', 'no file of a base backup has the secret');

# -- a backup is restored at an address that is not in pg_ha.peers, while the server whose name it has is down
my %elsewhere = ('pg_ha.peers' => "'" . join(', ', map { '127.0.0.1:' . $cluster->node($_)->{peer_port} } @members) . "'");
my $rome = identity('rome');
$cluster->stop('rome', 'fast');
$cluster->write_node_settings('stranger', 'pg_ha.node_name' => q{'rome'}, %elsewhere);
$cluster->start('stranger');
sub by_itself {
    my ($what) = @_;
    is($cluster->sql('stranger', 'SELECT pg_is_in_recovery()'), 'f', "$what: it is open for writes");
    $cluster->sql('stranger', 'INSERT INTO ledger SELECT coalesce(max(id), 0) + 1, 0 FROM ledger');
    pass("$what: and a commit does not wait for anybody");
    is($cluster->sql('stranger', 'SELECT role FROM ha_cluster'), 'passive', "$what: it is in no cluster");
}

# It gets the cluster's peers again afterwards.
sub bootstrap_without_peers {
    like(($cluster->try_sql('stranger', 'SELECT ha_bootstrap()'))[2], qr/ERROR: .*is in a cluster already.*HINT:/s,
        'no second cluster begins beside its peers');
    $cluster->sql('stranger', $_) for q{ALTER SYSTEM SET pg_ha.peers = ''}, 'SELECT pg_reload_conf()';
    $cluster->poll('stranger', 'SHOW pg_ha.peers', '', 'it has no peers');
    $cluster->sql('stranger', $_) for 'SELECT ha_bootstrap()', 'ALTER SYSTEM RESET pg_ha.peers', 'SELECT pg_reload_conf()';
}
by_itself('restored');
like($cluster->log_text('stranger', $own), qr/copy of a member of a cluster, without its secret.*HINT:  .*pg_hactl clone.*ha_bootstrap/s,
    'its log says what it is, and what it can be');
$cluster->stop('stranger', 'fast');
$cluster->start('stranger');
by_itself('restored, started again');
is(identity('rome'), $rome, 'in the cluster rome is still the one that is down');
$cluster->start('rome');
three_vote('and comes back as a voter');
bootstrap_without_peers();
is($cluster->sql('stranger', 'SELECT ha_is_primary()'), 't', 'the restored server becomes the first of a cluster of its own');
throw_away();
end_short_form();

# -- it calls itself rome
my $offset = $cluster->log_size('rome');
$cluster->clone('stranger', 'london');
stranger_is_called(q{'rome'});
$cluster->start('stranger');
$cluster->wait_log('rome', qr/pg_ha: .*both servers have pg_ha.node_name "rome"/, 'same name: the first one logs it', $offset);
$cluster->wait_log('stranger', qr/pg_ha: .*another member has this pg_ha.node_name/, 'same name: the second one logs it');
$cluster->poll('stranger', 'SELECT reason FROM ha_cluster', qr/name/, 'same name: ha_cluster says so');
is($cluster->sql('stranger', 'SELECT pg_is_in_recovery()'), 't', 'same name: it stays read-only');
still_healthy('same name');
throw_away();

# -- it belongs to another cluster, with its own secret, and was given our peers
$offset = $cluster->log_size('london');
$cluster->init('stranger');
$cluster->write_node_settings('stranger', 'pg_ha.failover_priority' => 0);
$cluster->start('stranger');
$cluster->sql('stranger', 'CREATE EXTENSION pg_ha');
my ($status, undef, $err) = $cluster->try_sql('stranger', 'SELECT ha_bootstrap()');
ok($status != 0 && $err =~ /pg_ha.failover_priority is 0.*HINT:/s, 'no cluster begins with a server that must not lead') or diag($err);
$cluster->write_node_settings('stranger', 'pg_ha.voter' => 'off');
kill 'HUP', $cluster->postmaster('stranger');
$cluster->poll('stranger', 'SHOW pg_ha.voter', 'off', 'it shall only read');
($status, undef, $err) = $cluster->try_sql('stranger', 'SELECT ha_bootstrap()');
ok($status != 0 && $err =~ /pg_ha.voter is off.*HINT:/s, 'nor with one that only reads') or diag($err);
$cluster->write_node_settings('stranger');
kill 'HUP', $cluster->postmaster('stranger');
$cluster->poll('stranger', 'SHOW pg_ha.voter', 'on', 'it is told otherwise');
bootstrap_without_peers();
$cluster->wait_log('london', qr/pg_ha: .*(secret|cluster)/, 'another cluster: the primary logs it', $offset);
$cluster->wait_log('stranger', qr/pg_ha: .*(secret|cluster)/, 'another cluster: the stranger logs it', $own);
is($cluster->sql('stranger', 'SELECT ha_is_primary()'), 't', 'another cluster: it stays the primary of its own');
still_healthy('another cluster');
throw_away();

# -- it has our secret, but comes from an initdb of its own
$offset = $cluster->log_size('london');
$cluster->init('stranger');
$cluster->bring_secret('stranger', $cluster->secret('london'));
$cluster->launch('stranger');
$cluster->wait_log('london', qr/pg_ha: .*system identifier/, 'other system identifier: the primary logs it', $offset);
$cluster->wait_log('stranger', qr/pg_ha: .*system identifier/, 'other system identifier: the stranger logs it', $own);
still_healthy('other system identifier');
throw_away();

# -- it has no name
$cluster->clone('stranger', 'london');
stranger_is_called(undef);
$cluster->start('stranger');
$cluster->wait_log('stranger', qr/pg_ha.node_name is not set/, 'no node_name: the log names the setting', $own);
like($cluster->sql('stranger', 'SELECT reason FROM ha_cluster'), qr/pg_ha.node_name is not set/, 'no node_name: so does ha_cluster');
is($cluster->sql('stranger', 'SELECT pg_is_in_recovery()'), 't', 'no node_name: a clone still does not become a second primary');
still_healthy('no node_name');

# -- its state directory cannot be used
$cluster->stop('stranger', 'fast');
$offset = $cluster->log_size('stranger');
my $secret = $cluster->dir . '/secret';
$cluster->must_run('mv', $cluster->secret('stranger'), $secret);
remove_tree($state);
PgHaCluster::write_file($state, "a file, not a directory\n");
$cluster->write_node_settings('stranger', 'pg_ha.secret_file' => "'$secret'");
$cluster->launch('stranger');
$cluster->wait_log('stranger', qr/pg_ha.*stranger\.pg_ha/s, 'unusable state directory: the log names it', $offset);
still_healthy('unusable state directory');
is($cluster->find_primary('stranger'), undef, 'unusable state directory: no second primary');
throw_away();

# -- a member's secret can be read by others
$cluster->stop('paris', 'fast');
chmod 0644, $cluster->secret('paris');
$offset = $cluster->log_size('paris');
$cluster->launch('paris');
$cluster->wait_log('paris', qr/pg_ha.*"\S+\/secret" must have mode 0600/s, 'readable secret: the log names the file', $offset);
$cluster->ledger->wait(50, 'readable secret: the others go on');
is($cluster->find_primary('paris'), undef, 'readable secret: not a primary');
$cluster->stop('paris', 'fast');

# -- its secret lies in its data directory, as the versions before had it
my $former = $cluster->data('paris') . '/pg_ha.secret';
$cluster->must_run('mv', $cluster->secret('paris'), $former);
chmod 0600, $former;
$cluster->start('paris');
three_vote('an installation with the secret in its data directory goes on');
ok(!-e $former && -e $cluster->secret('paris'), '... and has it outside now');

# -- a member's data and state are on another host
SKIP: {
    skip 'this machine has no identity', 4 unless -r '/etc/machine-id' && PgHaCluster::read_file('/etc/machine-id') =~ /^\w{32}$/m;
    my $paris = identity('paris');
    my $file = $cluster->state_directory('paris') . '/machine';
    $cluster->stop('paris', 'fast');
    PgHaCluster::write_file($file, "0123456789abcdef0123456789abcdef\n");
    $cluster->write_node_settings('paris', 'pg_ha.advertise_address' => "'localhost'");
    $cluster->start('paris');
    $cluster->poll('paris', 'SELECT reason FROM ha_cluster', qr/saved on another machine.*if the server has moved, remove "\Q$file\E"/,
        'a state from another machine and address is not used');
    is($cluster->sql('paris', 'SELECT pg_is_in_recovery()'), 't', '... and the server is read-only');
    unlink $file or die "$file: $!";
    $cluster->wait_standby_of('paris', 'london');
    is(identity('paris'), $paris, 'an operator says that it has moved: it is the member that it was');
    three_vote('... and votes');
}

# -- it is restored without pg_ha
back_up();
$cluster->write_node_settings('stranger', shared_preload_libraries => "''");
$cluster->start('stranger');
($status, undef, $err) = $cluster->try_sql('stranger', 'INSERT INTO ledger SELECT coalesce(max(id), 0) + 1, 0 FROM ledger', 10);
is($status, 0, 'a restored backup without pg_ha does not wait for standbys at its first commit') or diag($err);
$cluster->stop('stranger', 'immediate');

# -- a backup of an older version has the secret in it
back_up();
$cluster->must_run(qw(install -m 600), $cluster->secret('london'), "$data/pg_ha.secret");
$cluster->write_node_settings('stranger', %elsewhere);
$cluster->start('stranger');
by_itself('an older backup');
ok(!-e "$data/pg_ha.secret", '... without the secret that came with it');
like($cluster->log_text('stranger', $own), qr/WARNING:  pg_ha: removed ".*pg_ha.secret"/, '... and its log says so');
throw_away();

# -- a copy with the secret does not take the place of a member that is down, until an operator says that this one is gone
$cluster->stop('rome', 'fast');
$cluster->clone('stranger', 'london');
stranger_is_called(q{'rome'});
$cluster->start('stranger');
$cluster->poll('london', "SELECT liveness FROM ha_members WHERE name = 'rome'", 'unreachable', 'rome is down');
$cluster->wait_log('stranger', qr/not admitted: another member has this pg_ha.node_name.*ha_remove_member/, 'a copy of it is not admitted', $own);
is(identity('rome'), $rome, '... and rome is still the one that is down');
$cluster->sql('london', "SELECT ha_remove_member('rome')");
three_vote('once rome was removed the other one takes its place');
isnt(identity('rome'), $rome, '... under an identity of its own');
$cluster->ledger->verify('london');

# -- all servers move to other addresses at once; nobody but the primary can say where that one is now
my @moving = qw(london paris stranger);
$cluster->stop($_) for @moving;
$cluster->write_node_settings($_, 'pg_ha.node_name' => $_ eq 'stranger' ? q{'rome'} : "'$_'", 'pg_ha.advertise_address' => q{'localhost'}) for @moving;
$cluster->start($_) for @moving;
$cluster->poll($_, q{SELECT string_agg(DISTINCT postgres_host, ' ') FROM ha_members}, 'localhost', "$_ knows where all are") for @moving;
done_testing();
