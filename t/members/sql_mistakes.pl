# SPDX-License-Identifier: PostgreSQL
#
# No forgotten or misspelled line or statement of the README's setup is a dead end. Either the first error names the
# cause, and its advice works as printed, or the cluster does not need that line.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaDebianHosts;
use PgHaManual;
use PgHaSqlHosts;
use Test::More;

if (my $reason = PgHaDebianHosts::unavailable()) { plan skip_all => $reason; }

my @section = ('README.md', 'Three servers, one cluster');
my @lines = split /^/, PgHaManual::settings_of(@section);
my ($on_first, $on_others) = map { [ $_->{text} =~ /^([A-Z].*?;)/mg ] } PgHaManual::commands_of(@section);
my $hosts = start_hosts();
my ($major) = $hosts->majors;
$hosts->start_over("$ENV{PG_HA_TMP}/sql_mistakes");
$hosts->build($_, $major, $_ eq 'db1' ? 'first' : 'other') for qw(db1 db2 db3);
my $debians_file = PgHaCluster::read_file(configuration_file('db1', 'postgresql.conf'));

sub start_with {
    my ($host, @own) = @_;
    PgHaCluster::write_file(configuration_file($host, 'postgresql.conf'), join '', $debians_file, @own);
    return restart($host);
}

sub name_of { return $_[0] =~ s/ .*//sr; }
sub without { my %is_omitted = map { $_ => 1 } @_; return grep { !$is_omitted{ name_of($_) } } @lines; }
sub first_error { return psql(shift, join("\n", 'BEGIN;', @_, 'ROLLBACK;'), '-Atq -v ON_ERROR_STOP=1'); }

# Omits each line in turn. An error must ask for that very line. Returns the lines that have no error.
sub omit_each_line {
    my ($host, $statements, %errors) = @_;
    $errors{shared_preload_libraries} = qr/^HINT:  Add pg_ha to shared_preload_libraries in postgresql.conf/m;
    for my $line (grep { exists $errors{ name_of($_) } } @lines) {
        my $name = name_of($line);
        my $advice = $errors{$name} // qr/: \Q$name\E is not set.*^HINT: [^\n]*restart the server: \Q$line\E/ms;
        start_with($host, without($name));
        like(first_error($host, @$statements), qr/\AERROR: .*$advice/s, "$host without $name");
    }
    return grep { !exists $errors{$_} } map { name_of($_) } @lines;
}

# ---- the first server ----
my ($create, $bootstrap, $invite, $restart, @more) = @$on_first;
is("@more", '', 'this test knows all statements');
my @optional = omit_each_line('db1', $on_first, listen_addresses => undef, 'pg_ha.listen_addresses' => undef);
like(first_error('db1', $bootstrap), qr/\AERROR: .*HINT: .*\Q$create\E/s, 'without the extension');
unlike(first_error('db1', 'SELECT ha_of_a_user();'), qr/EXTENSION/, 'control: no other function has that hint');

start_with('db1', map {s/(?<=^pg_ha.listen_)add/ad/r} @lines);
like(first_error('db1', @$on_first), qr/\AERROR: .*no setting pg_ha.listen_adresses, in line \d+ of .*\nHINT:  Correct/,
    'a misspelled name');

my $site = "shared_preload_libraries = 'auto_explain'\n";
start_with('db1', $site, @lines);
my ($both) = first_error('db1', @$on_first) =~ /\AERROR: .*has replaced auto_explain.*^HINT: .*the server: (.*\n)/ms;
ok($both, "the site's library is not lost");
start_with('db1', $site, without(@optional, 'shared_preload_libraries'), $both);
like(first_error('db1', $create, $invite), qr/\AERROR: .*not a member.*\Q@{[ $bootstrap =~ s{;}{}r ]}\E/s,
    'without ha_bootstrap()');

my $output = psql('db1', "$create $bootstrap $invite");
my ($invitation) = $output =~ /^(cluster=\S+)$/m or die "$output\n";
unlike($output, qr/ERROR|WARNING/, "db1 needs none of: @optional");

# ---- the other servers ----
my @join = map {s/INVITATION/$invitation/r} @$on_others;
@optional = omit_each_line('db2', \@join, 'pg_ha.listen_addresses' => undef,
    'pg_ha.peers' => qr/List the members in pg_ha.peers/);
start_with('db2', without(@optional));
like(first_error('db2', $join[1]), qr/\AERROR: .*HINT: .*\Q$create\E/s, 'without the extension');
like(first_error('db2', @$on_others), qr/\AERROR: .*invalid invitation.*ha_invite\(\)/s, 'without ha_invite()');
$output = psql('db2', "@join");
like($output, qr/^this server .* restarts/m, "db2 needs none of: @optional");
like($output, qr/db1 needs a restart for .*max_worker_processes.*\nHINT: .*\Q$restart\E/, 'without ha_restart()');

start_with('db3', map {s/^pg_ha.peers/pg_ha.peer/r} @lines);
like(first_error('db3', @join), qr/\AERROR: .*no setting pg_ha.peer, in line/, 'a misspelled name');
start_with('db3', @lines);
like(psql('db3', "$create SELECT ha_status();"), qr/NOTICE: .*ha_join\(\)/, 'without ha_join()');
like(psql('db3', $join[1]), qr/^this server .* restarts/m, 'db3 joins');
wait_for('db1', 'SELECT voters FROM ha_cluster', qr/\A3$/, 'the cluster has three voters');

# ---- the restart that db1 has omitted ----
unlike(psql('db1', $restart), qr/ERROR/, 'the hint works');
wait_for($_, q{SELECT current_setting('max_worker_processes'), current_setting('wal_log_hints')}, qr/\A16\|on$/,
    "$_ has the settings") for qw(db1 db2 db3);
done_testing();
