# SPDX-License-Identifier: PostgreSQL
#
# With OAuth, several people log in as one role, and the router cannot repeat their logins. So none of them may get
# another's backend, even if the router keeps passwords.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool qw(enable_tls key_options);
use PgHaWire qw(message startup_packet);
use Test::More;

plan(skip_all => 'PostgreSQL 18 and later have OAuth') if PgHaCluster::major() < 18;

my $cluster = PgHaCluster->new(nodes => ['london'], files => ['oauth_module.so']);
enable_tls($cluster);
$cluster->{settings} .= "oauth_validator_libraries = '${\$cluster->dir}/oauth_module.so'\n";
$cluster->start_first;
$cluster->sql('london', 'CREATE ROLE app LOGIN');
PgHaCluster::write_file($cluster->data('london') . '/pg_hba.conf', <<'END');
host all postgres all trust
host all app all oauth issuer="https://example.invalid" scope=openid delegate_ident_mapping=1
END
my $before = $cluster->sql('london', 'SELECT pg_conf_load_time() FROM pg_reload_conf()');
$cluster->poll('london', "SELECT pg_conf_load_time() > '$before'", 't', 'the server has reloaded');
my $pool = PgHaPool->new($cluster, 2, options => [ key_options($cluster), '--keep-passwords' ]);

sub log_in {
    my ($person) = @_;
    my $client = PgHaWire->dial($pool->port)->put(startup_packet(user => 'app'));
    like(($client->next_message)[1], qr/OAUTHBEARER/, "$person is asked for a token");
    is($client->request(message('p', pack 'Z* N/a*', 'OAUTHBEARER', "n,,\1auth=Bearer $person\1\1")), 'ready I',
        "$person logs in");
    return $client;
}

sub identities {
    my (@clients) = @_;
    return join ' ', map { $_->value('SELECT system_user') } @clients, reverse @clients;
}

my ($alice, $bob) = map { log_in($_) } qw(alice bob);
is(identities($alice, $bob), 'oauth:alice oauth:bob oauth:bob oauth:alice', 'each person keeps the own identity');
is($cluster->sql('london', q{SELECT count(*) FROM ha_routed_sessions WHERE reason_code = 'password'}), 2,
    'both sessions are listed as pinned');
undef $bob;
is(identities($alice, log_in('carol')), 'oauth:alice oauth:carol oauth:carol oauth:alice',
    'nor does the backend of a client that has left serve another');
done_testing();
