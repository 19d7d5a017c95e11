# SPDX-License-Identifier: PostgreSQL
#
# A server and a router load a renewed certificate without a signal, and report the expiry of the one that they present.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaRouter;
use PgHaWire;
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london']);
my $dir = $cluster->dir;
sub shell { my ($script) = @_; return $cluster->must_run('sh', '-ec', "cd $dir; umask 077; $script"); }

# The certificate lasts 100 days, of which these are left.
sub issue {
    my ($days) = @_;
    local $ENV{LD_PRELOAD} = $cluster->{bindir} =~ s{bin$}{lib/wrong_clock.so}r;
    local $ENV{PG_HA_CLOCK_AHEAD} = ($days - 100) * 86_400;
    return shell("mkdir $days; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 100 "
            . "-subj /CN=$days -keyout $days/tls.key -out $days/tls.crt");
}
issue($_) for 2, 50, 90;
shell('ln -s 2 live; cp 2/tls.crt root.crt; openssl rand -hex 32 >key');
$cluster->{settings} .= "ssl = on\nssl_key_file = '$dir/live/tls.key'\nssl_cert_file = '$dir/live/tls.crt'\n";
$cluster->{settings} .= "pg_ha.router_key_file = '$dir/key'\n";
$cluster->start_first;
my $router = PgHaRouter->new($cluster, options => [ "--key-file=$dir/key", "--ssl-cert-file=$dir/live/tls.crt",
    "--ssl-key-file=$dir/live/tls.key", '--sslmode=verify-ca', "--sslrootcert=$dir/root.crt" ]);
my $session = PgHaWire->new($router->port);
my $health = q{FROM ha_health WHERE "check" = 'certificate_seconds_left'};

sub both_present {
    my ($days, $when) = @_;
    for my $port ($cluster->node('london')->{port}, $router->port) {
        $cluster->until_true(30, "$when, port $port presents certificate $days", sub {
            shell("openssl s_client -starttls postgres -connect 127.0.0.1:$port </dev/null") =~ /^subject=.*\b$days$/m;
        });
    }
    $cluster->poll('london', "SELECT round(value / 86400) $health", $days, "$when, the server reports its expiry");
    return is(sprintf('%.0f', $router->metric('pg_ha_router_certificate_seconds_left') / 86_400), $days,
        "$when, so does the router");
}

both_present(2, 'at first');
like((PgHaCtl->new($cluster)->run(@$_))[1], qr/certificate for clients expires in 2\.0 days/, "$_->[0] warns")
    for [ 'doctor', '-D', $cluster->data('london') ], [ 'status', '-d', $router->conninfo ];

shell('cp 50/tls.crt live');
$cluster->wait_log('london', qr/SSL configuration was not reloaded/, 'the server refuses a certificate without a key');
$cluster->until_true(30, 'so does the router', sub { $router->log_text =~ /TLS file was not loaded.*HINT/s });
both_present(2, 'after half a renewal');
shell('cp 50/tls.key live');
both_present(50, 'with the key');
is($cluster->sql('london', "SELECT problem $health"), '', 'the warning has ended');

shell('ln -s 90 next; mv -T next live');
both_present(90, 'after a change of the link, as in a pod');
shell('cp 90/tls.crt root.crt');
$cluster->until_true(30, 'the router trusts the new authority', sub { eval { PgHaWire->new($router->port) } });
ok($session->must('SELECT 1'), 'a session has outlived the renewals');

$cluster->sql('london', "ALTER SYSTEM SET $_") for 'ssl = off', 'pg_ha.http_ssl = on';
shell('ln -s 50 next; mv -T next live');
$cluster->poll('london', "SELECT round(value / 86400) $health", 50, 'a certificate that only serves HTTPS counts too');
done_testing();
