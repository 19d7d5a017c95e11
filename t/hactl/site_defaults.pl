# SPDX-License-Identifier: PostgreSQL
#
# The output of pg_hactl does not depend on the database's encoding or on a site's defaults for sessions.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use Encode qw(decode);
use PgHaCluster;
use PgHaCtl;
use Test::More;

my $cluster = PgHaCluster->new(encoding => 'LATIN1');
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
local @ENV{qw(PGOPTIONS PGTZ)} = ('', 'default');    # PgBouncer refuses options, and the role has a time zone
$cluster->start_all;
is($cluster->sql('london', 'SHOW server_encoding'), 'LATIN1', 'the database is in LATIN1');

# The defaults are those of a role, so that the test's own sessions are not affected.
my @defaults = (
    q{DateStyle = 'SQL, DMY'}, q{TimeZone = 'Asia/Shanghai'}, 'IntervalStyle = iso_8601',
    'client_encoding = SQL_ASCII', 'statement_timeout = 1', 'lock_timeout = 1', 'exit_on_error = on',
    'default_transaction_read_only = on', 'default_transaction_isolation = serializable',
    PgHaCluster::major() < 19 ? 'standard_conforming_strings = off' : (),
    'quote_all_identifiers = on', 'extra_float_digits = -15', 'role = nobody',
);
$cluster->sql('london', join ';', 'CREATE ROLE nobody', 'CREATE ROLE dba SUPERUSER LOGIN',
    map { "ALTER ROLE dba SET $_" } @defaults);
$cluster->poll('paris', q{SELECT count(*) FROM pg_roles WHERE rolname = 'dba'}, 1, 'the standby has the role');
sub as_dba { my ($name) = @_; return ('-d', $ctl->conninfo($name) . ' user=dba'); }

$ctl->comes_to_say(0, qr{healthy}, 'status works on a standby', 'status', as_dba('paris'));
$ctl->says(0, qr{^\d{4}-\d\d-\d\d [\d:.]+\+08 +london }m, 'events finds the recent events',
    'events', as_dba('london'), '--since', '2 hours');

my $reason = "L\xc3\xbcfter";
$ctl->comes_to_say(0, qr{rome}, 'a change works', 'fence', 'rome', '--reason', $reason, as_dba('london'));
$cluster->poll('london', q{SELECT reason ~ E'L\374fter' FROM ha_members WHERE name = 'rome'},
    't', 'its text is stored in the encoding of the database');
for my $command (qw(status events)) {
    my (undef, $json) = $ctl->run($command, '--json', as_dba('london'));
    ok(eval { decode('UTF-8', $json, Encode::FB_CROAK | Encode::LEAVE_SRC); 1 }, "$command --json is UTF-8");
    like($json, qr{$reason}, '... with the text as it was typed') if $command eq 'status';
}

# A value that release 1.1 accepted is refused now, but a server that has it in its files still starts.
my %too_long = ('pg_ha.tags' => 'x' x 5000, 'pg_ha.advertise_address' => 'x' x 300);
for my $name (sort keys %too_long) {
    my (undef, undef, $error) = $cluster->try_sql('london', "ALTER SYSTEM SET $name = '$too_long{$name}'");
    like($error, qr{invalid value for parameter "$name"\n.* \d+ bytes}s, "a long $name is refused with its limit");
}
$cluster->stop('paris');
$cluster->write_node_settings('paris', map { $_ => "'$too_long{$_}'" } keys %too_long);
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');

SKIP: {
    my $program = '/usr/sbin/pgbouncer';
    skip 'PgBouncer is not installed', 1 if !-x $program;
    my $port = $cluster->node('london')->{port};
    PgHaCluster::write_file("$dir/users", qq{"postgres" ""\n});
    PgHaCluster::write_file("$dir/pgbouncer.ini", <<"END");
[databases]
postgres = host=127.0.0.1 port=$port
[pgbouncer]
listen_port = 1
unix_socket_dir = $dir
auth_type = trust
auth_file = $dir/users
END
    $cluster->start_program('pgbouncer', $program, '-q', "$dir/pgbouncer.ini");
    $ctl->comes_to_say(0, qr{ london }, 'pg_hactl works through PgBouncer',
        'events', '-d', "host=$dir port=1 user=postgres");
}
done_testing();
