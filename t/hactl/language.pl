# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl works with a server whose messages are in German, and gives the same hints as with an English one.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use Test::More;

my $cluster = PgHaCluster->new(nodes => [qw(london paris)]);
my (undef, $configure) = PgHaCluster::run_command(30, "$cluster->{bindir}/pg_config", '--configure');
plan skip_all => 'this PostgreSQL was built without translations' if $configure !~ /--enable-nls/;
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my $data = $cluster->data('london');
my $port = $cluster->node('london')->{port};

local %ENV = $ctl->german_environment;

sub options_for {
    my ($name) = @_;
    return ('-D', $cluster->data($name), $ctl->own_settings($name), '--advertise-address', '127.0.0.1');
}

sub psql {
    my ($sql) = @_;
    my @psql = ("$cluster->{bindir}/psql", qw(-XAtq -d postgres -h), $dir, '-p', $port);
    my (undef, $out, $err) = PgHaCluster::run_command(60, @psql, '-c', $sql);
    return $out . $err;
}

my @create = ('create', options_for('london'), map { ('-c', $_) } "unix_socket_directories=$dir", 'fsync=off',
    'listen_addresses=127.0.0.1', 'pg_ha.listen_addresses=127.0.0.1');
$ctl->says(0, qr{primary london}, 'create makes a cluster', @create);
($cluster->node('london')->{pid}) = PgHaCluster::read_file("$data/postmaster.pid") =~ /^(\d+)/;
like(psql('SELECT 1 / 0'), qr{Division durch Null}, 'the server reports errors in German');
$ctl->says(1, qr{^ok +server }m, 'doctor reads its configuration', 'doctor', '-D', $data);

# -- refused connections
my (undef, $invitation) = $ctl->run('invite', '-D', $data);
PgHaCluster::write_file("$dir/wrong", $invitation =~ s/password=./password=x/r);
$ctl->says(3, qr{Passwort.*HINT:  The invitation is for another cluster}s, 'join with a wrong password',
    'join', "127.0.0.1:$port", options_for('paris'), '--invitation', "$dir/wrong");

psql(q{CREATE ROLE reader LOGIN PASSWORD 'right'; CREATE ROLE locked PASSWORD 'right'});
my $login = "host=127.0.0.1 port=$port user=reader";
my @clone = ('clone', '--check', options_for('paris'), '--from');
$ctl->says(3, qr{Passwort.*HINT:  Put the password}s, 'a wrong password', 'status', '-d', "$login password=wrong");
$ctl->says(3, qr{HINT:  Put the password}, 'a missing password', 'status', '-d', $login);
$ctl->says(3, qr{HINT:  .*has LOGIN}, 'a role without LOGIN', 'status', '-d', "$login user=locked password=right");
$ctl->says(3, qr{HINT:  .*REPLICATION}, 'a role without REPLICATION', @clone, "$login password=right");

PgHaCluster::write_file("$data/pg_hba.conf", "local all all peer\nhost all all all reject\n");
psql('SELECT pg_reload_conf()');
$ctl->comes_to_say(3, qr{Verbindung.*HINT:  Add a line}s, 'pg_hba.conf rejects the role', 'status', '-d', $login);

# -- a server that does not start
my @pg_ctl = ("$cluster->{bindir}/pg_ctl", '-D', $data, '-l', "$data.log");
$cluster->must_run(@pg_ctl, 'stop');
PgHaCluster::write_file("$data/pg_hba.conf", "nonsense\n");
PgHaCluster::run_command(60, @pg_ctl, 'start');
$ctl->says(1, qr{does not run.*konnte .*pg_hba\.conf.* nicht laden}s, 'doctor quotes the log', 'doctor', '-D', $data);

PgHaCluster::write_file("$data/postgresql.conf", "lc_messages = 'de_DE.UTF-8'\n\nwork_mem = = 1\n");
$ctl->says(1, qr{could not read configuration file.*(?:line|Zeile) 3}s, 'a syntax error is reported with its line',
    'doctor', '-D', $data);
PgHaCluster::write_file("$data/postgresql.conf", "\xEF\xBB\xBF# saved on Windows\n");
$ctl->says(1, qr{HINT:  .*byte order mark}, 'a byte order mark is named', 'create', '-D', $data, '--dry-run');
done_testing();
