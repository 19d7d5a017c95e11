# SPDX-License-Identifier: PostgreSQL
#
# The routers of docs/deployment.md as they are printed, in their systemd unit on hosts with Debian's layout: on each
# member, beside an application on db4, and for the network on db5. scripts/check-packages installs the real package.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaDebianHosts;
use PgHaManual;
use PgHaWalkSite;
use Test::More;

if (my $reason = PgHaDebianHosts::unavailable()) { plan(skip_all => $reason); }
my $hosts = PgHaDebianHosts->new(limit => 900);
my $site = PgHaWalkSite->new($hosts, "$ENV{PG_HA_TMP}/logs");
my $page = 'docs/deployment.md';
my @members = qw(db1 db2 db3);
my $client = '10.78.0.254';
my $bindir = PgHaCluster::default_bindir();
my ($unit, $postinst) = map { PgHaCluster::read_file("$FindBin::Bin/../../$_") }
    qw(src/router/systemd/pg_ha_router.service.in debian/pg-ha-router.postinst);
PgHaDebianHosts::must_run('install', "$bindir/pg_ha_router", "$hosts->{dir}/programs/usr/bin");

sub on { my ($host, $command) = @_; return $site->must_run($host, $command)->{out}; }
sub printed { my ($heading) = @_; return map { $_->{text} } PgHaManual::commands_of($page, $heading); }

# Returns a script that does what the package does. The unit's PrivateDevices needs /dev/ptmx.
sub package_script {
    my ($host) = @_;
    PgHaCluster::write_file($hosts->path($host, '/run/postinst'), $postinst);
    PgHaCluster::write_file($hosts->path($host, '/run/unit'), $unit =~ s{\@CMAKE_INSTALL_PREFIX\@}{/usr}gr
        . "[Service]\nStandardOutput=append:/var/log/units.log\n");
    return 'ln -s pts/ptmx /dev/ptmx && tee /run/units/pg_ha_router{,@}.service </run/unit >/dev/null'
        . ' && sh /run/postinst configure && systemctl daemon-reload';
}

sub make_certificate {
    my ($host, $group) = @_;
    return on($host, 'mkdir -p /etc/pg_ha && cd /etc/pg_ha && openssl req -x509 -newkey ec -nodes -keyout tls.key'
        . " -out tls.crt -pkeyopt ec_paramgen_curve:P-256 -subj /CN=$host"
        . " && chgrp $group tls.key && chmod 0640 tls.key");
}

# Debian turns ssl on only if the package ssl-cert is installed.
sub turn_ssl_on {
    my ($host) = @_;
    make_certificate($host, 'postgres');
    PgHaCluster::write_file($hosts->path($host, '/etc/postgresql/' . $site->major . '/main/conf.d/ssl.conf'),
        "ssl = on\nssl_cert_file = '/etc/pg_ha/tls.crt'\nssl_key_file = '/etc/pg_ha/tls.key'\n");
    return on($host, 'systemctl reload ' . $site->unit);
}

# Returns the result of a query of the test's own client, or the error.
sub through {
    my ($host, $port, $query) = @_;
    my $conninfo = 'user=app password=app channel_binding=require host=' . PgHaDebianHosts::address($host);
    my (undef, $out, $err) = PgHaCluster::run_command(60, "$bindir/psql", '-XAtc', $query, "$conninfo port=$port");
    return "$out$err" =~ s/\n\z//r;
}

sub serves_network {
    my ($host) = @_;
    is(through($host, 6432, 'SELECT pg_is_in_recovery(), inet_client_addr()'), "f|$client",
        "$host leads to the primary, which sees the client's address");
    return is(through($host, 6433, 'SHOW transaction_read_only'), 'on', "$host has a read port");
}

sub on_each_member {
    my ($create, $join, @more) = printed('On each member');
    is("@more", '', 'the members have no further command');
    for my $host (@members) {
        $site->build($host);
        turn_ssl_on($host);
        on($host, package_script($host));
        on($host, $host eq 'db1' ? $create : $join);
        push @{ $site->{servers} }, $host;
    }
    $site->must_sql($site->primary, $_) for q{CREATE ROLE app LOGIN PASSWORD 'app'}, 'CREATE DATABASE app OWNER app';
    on('db1', q{pg_hactl config set --hba 'host app app samenet scram-sha-256'});
    $site->expect('no_database', "$_ has the database",
        sub { $site->sql($_, q{SELECT count(*) FROM pg_database WHERE datname = 'app'}) }) for @members;
    serves_network($_) for @members;
    make_certificate('db2', 'postgres');
    my $presented = 'openssl s_client -starttls postgres -connect db2:6432 </dev/null 2>/dev/null | openssl x509';
    $site->expect('old_certificate', "the member's router presents the renewed certificate",
        sub { on('db2', $presented) eq on('db2', 'cat /etc/pg_ha/tls.crt') });
    return serves_network('db2');
}

sub beside_an_application {
    $site->build('db4');
    my $apt = 'apt() { [ "$*" = "install pg-ha-router" ] && ' . package_script('db4') . '; }';
    on('db4', "$apt; $_") for printed('Beside an application');
    my ($host, $port) = split /:/, (PgHaManual::code_of($page, 'Beside an application', qr/^\w+:\d+$/))[0];
    my $psql = "psql 'host=$host user=app password=app' -XAt";
    is(on('db4', "$psql -p $port -c 'SELECT pg_is_in_recovery(), inet_client_addr()'"),
        'f|' . PgHaDebianHosts::address('db4') . "\n", "the primary sees the address of the application's host");
    is(on('db4', "$psql -p 6433 -c 'SHOW transaction_read_only'"), "on\n", 'the application has a read port');
    return is(on('db4', 'systemctl is-enabled pg_ha_router'), "enabled\n", 'its router starts with the host');
}

sub on_other_hosts {
    my ($make_key, $setting, $group, $file) = PgHaManual::code_of($page, 'On other hosts', qr/./);
    $site->build('db5');
    on('db5', package_script('db5'));
    my $key = on('db5', $make_key);
    my $install_key = "printf '$key' | install -D -m 0640 /dev/stdin /etc/pg_ha/router.key -g";
    for my $host (@members) {
        on($host, "$install_key postgres");
        $site->must_sql($host, $_) for "ALTER SYSTEM SET $setting = '/etc/pg_ha/router.key'", 'SELECT pg_reload_conf()';
        $site->expect('no_reload', "$host has the key", sub { $site->sql($host, "SHOW $setting") });
    }
    on('db5', "$install_key $group");
    make_certificate('db5', $group);
    PgHaCluster::write_file($hosts->path('db5', $file), join '', map {"$_\n"} printed('On other hosts'));
    on('db5', 'systemctl enable --now pg_ha_router');
    return serves_network('db5');
}

eval { on_each_member(); beside_an_application(); on_other_hosts(); 1 }
    or fail(ref $@ ? "$@->{code}: $@->{detail}" : $@);
$site->end;
fail($_) for $hosts->startup_warnings;
done_testing();
