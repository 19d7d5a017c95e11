# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl join sets aside an empty server whose data directory is a mount point, also after an interrupted move.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaCluster;
use PgHaCtl;
use Test::More;

plan(skip_all => 'mount points need root and a mount namespace') if !PgHaMounts::possible();
no warnings qw(once redefine);    ## no critic (ProhibitNoWarnings)
local *PgHaCluster::before_root_is_dropped = sub {
    my ($self) = @_;
    PgHaMounts::small_file_system("$self->{dir}/$_", '300m') for qw(paris rome);
};

my $cluster = PgHaCluster->new;
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my $here = '127.0.0.1';

sub options_for {
    my ($name) = @_;
    return ('-D', $cluster->data($name), $ctl->own_settings($name), '--advertise-address', $here);
}

$ctl->says(0, qr/primary london/, 'create', 'create', options_for('london'), map { ('-c', $_) }
        "unix_socket_directories=$dir", "listen_addresses=$here", "pg_ha.listen_addresses=$here", 'fsync=off');
$cluster->adopt('london');
PgHaCluster::write_file("$dir/invitation", ($ctl->run('invite', '-D', $cluster->data('london')))[1]);

$cluster->must_run('cp', '-aT', $cluster->new_data_directory, $cluster->data($_)) for qw(paris rome);
my $unfinished = "$dir/rome/pg_ha.kept/pgsql_tmp.before_join.partial";
$cluster->must_run('mkdir', '-p', $unfinished);
$cluster->must_run('mv', "$dir/rome/pg_wal", "$dir/rome/base", $unfinished);

for my $name (qw(paris rome)) {
    $ctl->says(0, qr/\b$name\b/, "$name joins", 'join', $cluster->addresses('london'), options_for($name),
        '--invitation', "$dir/invitation");
    $cluster->adopt($name);
    my $kept = "$dir/$name/pg_ha.kept/pgsql_tmp.before_join";
    is_deeply([ grep { !-e "$kept/$_" } qw(PG_VERSION pg_wal base global postgresql.conf) ], [],
        '... and keeps the whole empty server');
}
$ctl->comes_to_say(0, qr/paris .*rome /s, 'the cluster is healthy', 'status', '-d',
    "host=$dir dbname=postgres port=" . $cluster->node('london')->{port});
done_testing();
