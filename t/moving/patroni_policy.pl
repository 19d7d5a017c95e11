# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl create carries each part of Patroni's policy over, or names it. patroni_site.pl has Patroni's real files.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use Test::More;

plan skip_all => 'python3 has no YAML library' if (PgHaCluster::run_command(60, qw(python3 -I -c), 'import yaml'))[0];
my $cluster = PgHaCluster->new(nodes => ['london']);
my ($ctl, $data) = (PgHaCtl->new($cluster), $cluster->data('london'));
$cluster->must_run('cp', '-aT', $cluster->new_data_directory, $data);
local $ENV{PATRONICTL_CONFIG_FILE} = $cluster->dir . '/patroni.yml';
my $own = "scope: shop\npostgresql:\n  data_dir: $data/\n  authentication: { superuser: { password: planted } }\n";

# Returns what the dry run takes over, and what it only names.
sub policy {
    my ($dynamic, $local, @options) = @_;
    PgHaCluster::write_file("$data/patroni.dynamic.json", $dynamic);
    PgHaCluster::write_file($ENV{PATRONICTL_CONFIG_FILE}, $local);
    my (undef, $out, $error) = $ctl->run(qw(create --dry-run --advertise-address 127.0.0.1 -D), $data,
        $ctl->own_settings('london'), @options);
    unlike("$out$error", qr/planted/, 'no password is printed');
    return map { join '; ', /^ +(.*)/mg } ($out =~ /from Patroni:\n((?: .*\n)*)/)[0] // '',
        ($error =~ /are not taken over:\n((?: .*\n)*)/)[0] // '';
}

my ($taken, $named) = policy('{}', "${own}restapi: { listen: '0.0.0.0:8009' }\n");
is($taken, 'pg_ha.http_port = 8009; pg_ha.tags = scope=shop', 'the port and the scope are taken over');
like($named, qr/^asynchronous commits[^;]*$/, 'asynchronous mode is named');

($taken, $named) = policy(
    '{"synchronous_mode": "quorum", "synchronous_mode_strict": "on", "synchronous_node_count": 2}',
    "$own  callbacks: { on_start: x }\nrestapi: { listen: 'db1:8008', certfile: c }\n"
        . "tags: { failover_priority: 3, nosync: yes, clonefrom: false, rack: 'a, b', floor: 2 }\n");
is($taken, 'pg_ha.failover_priority = 102; pg_ha.min_sync_standbys = 1; pg_ha.tags = scope=shop, failover_priority=3,'
    . ' floor=2', 'strict mode and tags are taken over, but an HTTPS port is not opened without TLS');
like($named, qr/$_/, "$_ is named") for qw(synchronous_node_count restapi nosync rack callbacks);
unlike($named, qr/clonefrom/, 'a tag that is off is not');

($taken) = policy('{"synchronous_mode_strict": true}', "${own}restapi: { listen: ':8008' }\n", qw(--http-port 8010));
is($taken, 'pg_ha.tags = scope=shop', 'an option overrides the file, and strict mode needs synchronous mode');

for my $case ([ "another server's", $own =~ s{\Q$data\E}{/}r ], [ 'a broken', "$own  - planted" ],
    [ 'an odd', '[1]' ]) {
    ($taken, $named) = policy('{"synchronous_mode": true, "postgresql": 1}', $case->[1]);
    like("$taken$named", qr/^restapi, tags and callbacks/, "$case->[0] file is not used, and the warning says so");
}
like((policy('{"synchronous_mo', $own))[1], qr/patroni.dynamic.json/, 'so is a damaged dynamic configuration');
done_testing();
