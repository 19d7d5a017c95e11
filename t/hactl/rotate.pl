# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl rotate changes the secret and the replication password under a writing client. The old values stop working,
# an interrupted rotation survives a failover, and a member that cannot take part is never locked out unasked.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaInstalled qw(install_all invitation_of start_by_pg_ctl);
use PgHaSession;
use PgHaShortForm qw(end_short_form);
use PgHaWitness;
use Test::More;

my $cluster = PgHaCluster->new(files => ['pg_ha_witness'], limit => 900);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my @servers = $cluster->names;
my $primary = install_all($cluster, $ctl);
my ($standby, $third) = grep { $_ ne $primary } @servers;
add_witness($cluster, 'athens', lease_duration => undef);
start_witness($cluster, 'athens');
$cluster->poll($_, q{SELECT liveness FROM ha_members WHERE name = 'athens'}, 'alive', "$_ knows the witness")
    for @servers;
my $witness_secret = witness_directory($cluster, 'athens') . '/secret';

sub rotate_on { my ($name, @more) = @_; return ('rotate', '-D', $cluster->data($name), @more); }
sub password_file { my ($name) = @_; return $cluster->state_directory($name) . '/password'; }
sub passwords { my ($name) = @_; return PgHaCluster::read_file(password_file($name)) =~ /:(\w+)$/mg; }
sub secrets { return [ map { PgHaCluster::read_file($_) } $witness_secret, map { $cluster->secret($_) } @servers ]; }
sub credentials { return [ @{ secrets() }, map { passwords($_) } @servers ]; }

sub lets_in {
    my ($name, $password) = @_;
    local $ENV{PGPASSWORD} = $password;
    local $ENV{PGCONNECT_TIMEOUT} = 30;
    my ($status) = PgHaCluster::run_command(60, "$cluster->{bindir}/psql", qw(-Xw -h 127.0.0.1 -U ha_replicator -p),
        $cluster->node($name)->{port}, qw(-d postgres -c), 'SELECT 1');
    return $status == 0;
}

sub invitation_file {
    my ($text) = @_;
    PgHaCluster::write_file("$dir/given", $text);
    return ('--invitation', "$dir/given");
}

sub one_new_secret {
    my ($old, $what) = @_;
    my $now = secrets();
    ok($now->[0] ne $old && $now->[0] =~ /\Acluster \w+\nsecret \w+\n\z/ && !grep({ $_ ne $now->[0] } @$now), $what);
    return;
}

sub stability {
    return $cluster->sql($primary,
        q{SELECT term, (SELECT count(*) FROM ha_events WHERE reason LIKE 'fenced%') FROM ha_cluster});
}

$cluster->ledger->start;
$cluster->ledger->wait(20, 'before');

subtest 'one command on a standby' => sub {
    my $before = credentials();
    my $old_invitation = invitation_of($cluster, $primary);
    my ($old_password) = passwords($primary);
    $ctl->says(0, qr{would change the cluster secret on athens .*rome.*would change the replication password}s,
        'a dry run names the members', rotate_on($standby, '--dry-run'));
    is_deeply(credentials(), $before, 'and changes nothing');
    ok(lets_in($primary, $old_password), 'control: the old password works before');

    $cluster->sql($primary, "ALTER SYSTEM SET log_statement = 'all'");
    $cluster->sql($primary, 'SELECT pg_reload_conf()');
    my $stable = stability();
    my $output = $ctl->says(0, qr{Earlier invitations no longer work}, 'rotate', rotate_on($standby));
    $cluster->sql($primary, 'ALTER SYSTEM RESET log_statement');
    $cluster->sql($primary, 'SELECT pg_reload_conf()');
    $cluster->ledger->wait(100, 'after the rotation');
    is(stability(), $stable, 'the primary has kept its term and its lease');
    one_new_secret($before->[0], 'all members, the witness too, have only the new secret');
    my ($password) = passwords($standby);
    is_deeply([ map { passwords($_) } @servers ], [ ($password) x 3 ], 'all servers have only the new password');
    ok(lets_in($_, $password) && !lets_in($_, $old_password), "$_ accepts the new password, and not the old")
        for @servers;

    my $invitation = invitation_of($cluster, $third);
    my ($old_key) = $old_invitation =~ /secret=(\w+)/;
    my ($key) = $invitation =~ /secret=(\w+)/;
    $ctl->says(1, qr{no other member accepts this invitation.*secret differs}s, 'the old secret no longer works',
        rotate_on($standby, invitation_file($invitation =~ s/$key/$old_key/r)));
    $ctl->says(1, qr{no other member accepts this invitation.*password authentication}s, 'nor does the old password',
        rotate_on($standby, invitation_file($invitation =~ s/$password/$old_password/r)));
    $ctl->says(0, qr{would write the secret}, 'control: the new ones do',
        rotate_on($standby, '--dry-run', invitation_file($invitation)));

    PgHaCluster::write_file("$dir/output", $output);
    my @places = ("$dir/output", "$dir/athens.log", map { ("$dir/$_.log", $cluster->data($_)) } @servers);
    my (undef, $found) = PgHaCluster::run_command(120, qw(grep -rlsF -e), $key, '-e', $password, @places);
    is($found, '', 'no output, log, WAL or data file has the new secret or password');
    like($cluster->log_text($primary), qr/SCRAM-SHA-256\$/, 'control: the log has the statement with the verifier');
};
end_short_form();

subtest 'refusals' => sub {
    my $before = credentials();
    my $conninfo = $cluster->sql($third, 'SHOW pg_ha.replication_conninfo') =~ s/'/''/gr;
    my $set = sub {
        $cluster->sql($third, "ALTER SYSTEM SET pg_ha.replication_conninfo = '$_[0]'");
        $cluster->sql($third, 'SELECT pg_reload_conf()');
    };
    $cluster->must_run('cp', password_file($third), "$dir/pgpass");
    $set->("user=ha_replicator passfile=$dir/pgpass");
    $ctl->comes_to_say(1, qr{password of $third cannot be changed.*HINT:.*--secret}s, 'a passfile of the user',
        rotate_on($standby, '--dry-run'));
    $ctl->says(1, qr{Nothing has been changed}, 'also without --dry-run', rotate_on($standby));
    $set->($conninfo);
    chmod 0400, $cluster->secret($third);
    $ctl->says(1, qr{$third cannot replace its secret file}, 'a read-only secret', rotate_on($standby));
    chmod 0600, $cluster->secret($third);
    $ctl->says(1, qr{cannot leave out $primary, which is the primary}, 'leaving out the primary',
        rotate_on($standby, '--without', $primary));
    $ctl->says(1, qr{has no member "oslo"}, 'an unknown name', rotate_on($standby, '--without', 'oslo'));
    like(($cluster->try_sql($primary, q{SELECT ha_set_replication_password('plain')}))[2], qr/not a SCRAM verifier/,
        'the SQL function takes no plain password');
    is_deeply(credentials(), $before, 'none of them has changed anything');
};

subtest 'a witness that cannot write its secret' => sub {
    my $old = secrets()->[0];
    chmod 0400, $witness_secret;
    my @rotate = rotate_on($standby, '--secret');
    $ctl->says(1, qr{not finished.*athens.*HINT:.*secret\.for_witness}s, 'the first call says what to copy', @rotate);
    my $file = $cluster->state_directory($standby) . '/secret.for_witness';
    my $new = PgHaCluster::read_file($file);
    $ctl->says(1, qr{not finished}, 'so does the next, as long as that is not done', @rotate);
    is(PgHaCluster::read_file($file), $new, 'with the same secret');
    my $log = $cluster->log_size('athens');
    $cluster->must_run(qw(install -m 400), $file, $witness_secret);
    kill 'HUP', $cluster->postmaster('athens');
    $cluster->wait_log('athens', qr/secret has changed/, 'the witness has reloaded', $log);
    $ctl->says(0, qr{Earlier invitations}, 'the next call finishes', @rotate);
    one_new_secret($old, 'all members have only that secret');
    ok(!-e $file, 'the extra copy is removed');
    chmod 0600, $witness_secret;
};

subtest 'an interruption, then a failover' => sub {
    my ($old) = passwords($primary);
    my $blocker = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node($primary)->{port});
    $blocker->begin('BEGIN; LOCK pg_authid IN SHARE MODE');
    $blocker->answer(60);
    my $pid = $ctl->start("$dir/interrupted.log", rotate_on($standby));
    $cluster->poll($primary, q{SELECT count(*) FROM pg_locks WHERE relation = 'pg_authid'::regclass AND NOT granted},
        1, 'the rotation is about to change the role');
    $ctl->says(1, qr{another command .*"pg_hactl rotate"}, 'a second rotation is refused', rotate_on($third));
    kill 'KILL', $pid;
    $blocker->begin('COMMIT');
    $blocker->answer(60);
    $blocker->end;
    $cluster->until_true(60, 'all have the change', sub { !grep { lets_in($_, $old) } @servers });
    my ($invited) = invitation_of($cluster, $standby) =~ /password=(\w+)/;
    is($invited, (passwords($standby))[1], 'an invitation has the password that works');
    is_deeply([ map { (passwords($_))[0] } @servers ], [ ($old) x 3 ], 'all still prefer the old password');

    $cluster->sql($primary, 'CREATE TABLE filler (id int, text text)');
    $cluster->ledger->stop;
    $cluster->diverge($primary, 1000);
    $cluster->kill_everything($primary);
    my $former = $primary;
    $primary = $cluster->wait_primary($standby, $third);
    $cluster->ledger->start;
    $cluster->ledger->wait(20, 'after the failover');
    start_by_pg_ctl($cluster, $former);
    ($standby, $third) = grep { $_ ne $primary } @servers;
    $cluster->wait_standby_of($_, $primary, 120) for $standby, $third;
    like($cluster->log_text($former), qr/pg_ha_rejoin: done/, 'the old primary could log in for its rewind');
    $ctl->says(0, qr{Earlier invitations}, 'the command can be repeated on another member', rotate_on($former));
    is(scalar(map { passwords($_) } @servers), 3, 'each server has one password again');
};

subtest 'a member that is down' => sub {
    $cluster->wait_whole;
    $cluster->stop($third);
    my $before = credentials();
    $ctl->says(1, qr{not all members can take part:\n$third at .*HINT:.*--without $third}s, 'is named',
        rotate_on($standby));
    is_deeply(credentials(), $before, 'and nothing has changed');
    $ctl->says(0, qr{$third is locked out.*--invitation}, '--without goes on',
        rotate_on($standby, '--without', $third));
    my $log = $cluster->log_size($third);
    start_by_pg_ctl($cluster, $third);
    $cluster->wait_log($third, qr/secret differs/, 'with the old secret, it is refused', $log);
    ok(!$cluster->streams($third, $primary), 'and does not stream');
    for my $name ($primary, $third) {
        my $report = $ctl->comes_to_say(1, qr{^FAIL +ports .*its port is open.*rotate --invitation}m,
            "doctor on $name names the secret", 'doctor', '-D', $cluster->data($name));
        unlike($report, qr{open port|Start the missing}, '... and blames neither a port nor a stopped server');
    }
    $ctl->says(0, qr{write the secret.*write the password.*reload}s, 'it takes a new invitation',
        rotate_on($third, invitation_file(invitation_of($cluster, $primary))));
    $primary = $cluster->wait_home($third);
};

$cluster->ledger->verify($primary);
done_testing();
