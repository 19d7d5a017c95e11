# SPDX-License-Identifier: PostgreSQL
#
# The weekly work on a cluster's configuration needs only psql.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaConfig;
use PgHaHttp;
use Test::More;

my $cluster = PgHaConfig->new(http => 1);
$cluster->start_with_roles;
$cluster->sql('london', 'CREATE ROLE operator LOGIN IN ROLE ha_operator');

sub admin { my ($query, $name) = @_; return $cluster->as_role($name // 'london', 'postgres', $query); }
sub version { return admin('SELECT version FROM ha_config_current'); }

subtest 'ha_set() records its change' => sub {
    my $newest = 'SELECT version, changed_by, changes FROM ha_config_history ORDER BY version DESC LIMIT 1';
    is(admin(q{SELECT ha_set('retention_time', '2h')}), 'retention_time = 2h in the whole cluster', 'a first change');
    is(version(), 0, 'does not turn the cluster-wide configuration on');
    is(admin(q{SELECT ha_config_set('work_mem', '8MB')}), 1, 'now it is in use');
    $cluster->as_role('london', 'operator', q{BEGIN READ ONLY; SELECT ha_set('retention_time', '180min'); ROLLBACK});
    is(admin($newest), q{2|operator|set pg_ha.retention_time = '3h'}, "an operator's change is recorded");
    admin(q{SELECT ha_set('retention_time', '3h')});
    is(version(), 2, 'the same value again is not');
    is(admin(q{SELECT ha_config_record('retention_time', '2h', '3h')}), 2, 'pg_hactl of 1.6 does not record it twice');
    is(admin('SELECT ha_config_undo()'), 3, 'an undo is one version');
    is(admin(q{SELECT value FROM ha_settings WHERE name = 'retention_time'}), '2h', 'and reverts the change');
    like(admin(q{BEGIN; SELECT ha_config_set('jit', 'off'); SELECT ha_set('retention_time', '4h'); COMMIT}),
        qr/\ANOTICE.*history.*= 4h/s, 'it does not wait for the end of another change');
    $cluster->poll('london', $newest, q{5|postgres|set pg_ha.retention_time = '4h'}, 'and is recorded after that');

    $cluster->wait_applied('london');
    my @senders = PgHaCluster::own_processes(split /\n/, admin('SELECT pid FROM pg_stat_replication'));
    kill 'STOP', @senders;
    is(admin(q{SELECT ha_set('retention_time', '5h')}) . version(), 'retention_time = 5h in the whole cluster6',
        'a change is made and recorded while commits hang');
    kill 'CONT', @senders;
    $cluster->wait_applied('london');
};

subtest 'the networks of an invitation' => sub {
    my $admitted = q{SELECT count(*) > 0 FROM pg_hba_file_rules WHERE user_name = '{replicator}' AND address = };
    $cluster->poll('london', 'SELECT health FROM ha_cluster', qr/healthy|degraded/, 'the cluster takes writes');
    like(admin(q{SELECT ha_invite('{192.0.2.0/24}')}), qr/\Acluster=\S+\z/, 'the primary invites');
    $cluster->wait_applied('london');
    is(admin("$admitted '192.0.2.0'", $_), 't', "$_ admits the network") for $cluster->names;
    my ($hint) = admin(q{SELECT ha_invite('{198.51.100.0/24}')}, 'rome') =~ /\AWARNING.*only this.*(SELECT .*?)$/ms;
    ok($hint, 'a standby says that it cannot do so') or return;
    admin($hint);
    $cluster->wait_applied('london');
    is(admin("$admitted '198.51.100.0'", 'paris'), 't', 'and its hint works');
    admin(q{SELECT ha_config_replace(hba => '')});
    $cluster->wait_applied('london');
    PgHaCluster::append($cluster->etc('rome') . '/pg_hba.conf',
        "host replication replicator 203.0.113.0/24 ldap ldapserver=x ldapbasedn=x ldapbindpasswd=hidden\n");
    like(admin(q{SELECT ha_invite('{203.0.113.0/24}')}, 'rome'), qr/\AWARNING(?!.*hidden).*only this server/s,
        'no warning quotes the password in a rule');
};

subtest 'one login rule' => sub {
    my ($line, $other) = ('host postgres app 127.0.0.1/32 reject', 'host all other all reject');
    my $lines = q{SELECT replace(hba || ident, E'\n', ';') FROM ha_config_current};
    my $logins = sub {
        $cluster->wait_applied('london');
        return join ' ', map { $cluster->as_role($_, 'app', 'SELECT 1') eq '1' ? 'yes' : 'no' } $cluster->names;
    };
    admin("SELECT ha_config_add_rule('$_')") for $other, $line;
    is(admin($lines), "$other;$line;", 'a new line keeps the others');
    is($logins->(), 'no no no', 'and is in effect');
    my $version = version();
    is(admin("SELECT ha_config_add_rule(' $line  # again')"), $version, 'it is not added twice');
    like(admin("SELECT ha_config_$_->[0]"), qr/\A(?=ERROR: +22023.*HINT)(?=.*$_->[1])/s, "refused: $_->[0]")
        for [ q{add_rule(NULL)}, 'one line' ], [ q{add_rule('# x')}, 'one line' ], [ q{add_rule(E'a\nb')}, 'one line' ],
        [ q{add_rule('a b c', 'other')}, 'no part' ], [ q{add_rule(E'host\x1b')}, 'escape code' ],
        [ q{add_rule('host all all 10.0.0.0/99 trust')}, 'CIDR' ],
        [ q{add_rule('host replication all all reject')}, 'lock out a member' ],
        [ q{drop_rule('host all all all trust')}, 'has no line' ];
    like($cluster->as_role('london', 'operator', "SELECT ha_config_${_}_rule('$line')"), qr/\AERROR: +42501/,
        "an operator may not $_ a rule") for qw(add drop);
    is(version(), $version, 'none of that has changed anything');
    admin("SELECT ha_config_add_rule('$line', first => true), ha_config_add_rule('map a b', 'ident')");
    is(admin($lines), "$line;$other;map a b;", 'a line can go first, or into pg_ident.conf');
    admin("SELECT ha_config_drop_rule('" . $line =~ s/ /  /gr . "'), ha_config_drop_rule('map a b', 'ident')");
    is(admin($lines), "$other;", 'a drop keeps the others');
    is($logins->(), 'yes yes yes', 'and is in effect');

    my ($shared, $file) = ('host postgres vendor 192.0.2.0/24 scram-sha-256', $cluster->etc('london') . '/pg_hba.conf');
    admin("SELECT ha_config_add_rule('$shared')");
    like(admin(q{SELECT ha_config_add_rule('host postgres vendor 192.0.2.7/32 reject')}),
        qr/\AERROR: +55000: .*\Q$shared\E.* matches before.*HINT/s, 'a line that another one hides is refused');
    like(admin(q{BEGIN; SELECT ha_config_add_rule('host all vendor all reject'); ROLLBACK}),
        qr/WARNING: .*\Q$shared\E.* may match before/, 'a narrower line is named');
    $cluster->wait_applied('london');
    PgHaCluster::write_file("$file.own", "$shared\n");
    PgHaCluster::append($file, PgHaCluster::major() < 16 ? "$shared\n" : "include pg_hba.conf.own\n");
    like(admin("SELECT ha_config_drop_rule('$shared')"), qr/\AERROR: +55000: .*matches the same clients.*HINT/s,
        "a drop is refused while the server's own line admits those clients");
    PgHaCluster::write_file($file, PgHaCluster::read_file($file) =~ s/.*\n\z//r);
    admin("SELECT ha_config_drop_rule('$shared')");
    is(admin($lines), "$other;", '... and works without that line');
};

subtest 'the name of the cluster' => sub {
    my $shows = sub {
        my ($name, $path, $pattern) = @_;
        $cluster->until_true(30, "$name has $pattern in $path",
            sub { ((PgHaHttp::ask($cluster, $name, $path))[1] // '') =~ $pattern });
        pass("$name has $pattern in $path");
    };
    admin($_, 'paris') for q{ALTER SYSTEM SET pg_ha.tags = 'rack=b, scope=own'}, 'SELECT pg_reload_conf()';
    like(admin(q{SELECT ha_config_set('pg_ha.cluster_name', 'a, b')}), qr/\AERROR: +22023.*HINT: .*63/s, 'a bad name');
    admin(q{SELECT ha_config_set('pg_ha.cluster_name', 'orders')});
    $shows->($_, '/metrics', qr/scope="orders"/) for $cluster->names;
    $shows->('paris', '/patroni', qr/"rack": ?"b"/);
    admin(q{SELECT ha_config_reset('pg_ha.cluster_name')});
    $shows->('paris', '/metrics', qr/scope="own"/);
};

subtest 'a value for one member' => sub {
    my $drift = q{SELECT problem FROM ha_health WHERE "check" = 'config_drift'};
    like(admin("SELECT ha_config_set('pg_ha.own_settings', '$_')"), qr/\AERROR: +22023.*HINT: .*db3:work_mem/s,
        "refused: $_") for 'work_mem', 'rome:', 'rome:work_mem rome:jit';
    admin(q{SELECT ha_config_set('pg_ha.own_settings', 'paris:jit, rome:Work_Mem')});
    $cluster->wait_applied('london');
    is(admin(q{ALTER SYSTEM SET work_mem = '32MB'}, 'rome'), '', 'a listed setting causes no warning');
    like(admin(q{ALTER SYSTEM SET work_mem = '32MB'}, 'paris'), qr/WARNING.*pg_ha.own_settings/s, 'another one does');
    admin('SELECT pg_reload_conf()', $_) for qw(rome paris);
    $cluster->poll('london', $drift, 'paris has configuration drift', 'only the member without an entry has drift');
    is(admin('SELECT member FROM ha_config WHERE overridden'), 'paris', 'ha_config agrees');
    admin($_, 'paris') for 'ALTER SYSTEM RESET work_mem', 'SELECT pg_reload_conf()';
    like(admin(q{SELECT ha_config_set('work_mem', '9MB')}), qr/\A\d+\z/, 'a change for the cluster does not warn');
    $cluster->wait_applied('london');
    is(join(' ', map { admin('SHOW work_mem', $_) } $cluster->names), '9MB 9MB 32MB', 'and spares that member');
    $cluster->poll('london', $drift, '', 'there is no drift');
    admin(q{SELECT ha_config_reset('pg_ha.own_settings')});
    $cluster->poll('london', $drift, 'rome has configuration drift', 'until the entry is removed');
};

subtest 'the events of all members' => sub {
    my $members = q{SELECT string_agg(DISTINCT member, ' ' ORDER BY member) FROM ha_cluster_events};
    is($cluster->as_role('rome', 'operator', $members), 'london paris rome', 'an operator reads them on a standby');
    like($cluster->as_role('rome', 'app', $members), qr/\AERROR: +42501/, 'another role does not');
    my $last = admin('SELECT max(number) FROM ha_events');
    is(admin("SELECT * FROM ha_cluster_events WHERE member = 'london' AND number <= $last ORDER BY number", 'rome'),
        admin("SELECT 'london', * FROM ha_events WHERE number <= $last ORDER BY number"), 'they equal ha_events');
    $cluster->stop('paris');
    like(admin($members, 'rome'), qr/\AWARNING.*"paris" are missing.*HINT.*^london rome\z/ms,
        'a member that is down is named');
};

done_testing();
