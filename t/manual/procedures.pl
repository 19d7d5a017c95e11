# SPDX-License-Identifier: PostgreSQL
#
# The manual's procedures as they are printed, one after the other, on a cluster with backups, a router and login rules
# that differ between its hosts. procedures.pl [PATTERN] runs only the parts whose names match.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaManualHosts;
use PgHaSafety;
use Test::More;

my ($wanted) = @ARGV;
my $hosts = PgHaManualHosts->new(limit => 2400);
my $dir = $hosts->dir;
my $all = join ' ', $hosts->names;

sub follow { my ($page, @rest) = @_; return $hosts->follow("docs/$page.md", @rest); }
sub run_all { my ($page, @rest) = @_; return $hosts->run_all("docs/$page.md", @rest); }
sub run { my (@arguments) = @_; return $hosts->run(@arguments); }
sub on { my (@arguments) = @_; return $hosts->on(@arguments); }
sub stop { my (@names) = @_; return map { on($_, 'systemctl stop postgresql') } @names; }
sub start { my (@names) = @_; return map { on($_, 'systemctl start postgresql') } @names; }

sub lose {
    my ($name) = @_;
    stop($name);
    return $hosts->poll($hosts->wait_primary(grep { $_ ne $name } $hosts->names),
        "SELECT liveness FROM ha_members WHERE name = '$name'", 'unreachable', "$name is unreachable");
}

sub move_away {
    my ($suffix, @names) = @_;
    my $path = "\$PGDATA$suffix";
    return map { on($_, "rm -rf $path.away; [ ! -e $path ] || mv $path $path.away") } @names;
}

# Each part begins with db1 as the primary of a healthy cluster, and leaves a cluster that works.
sub part {
    my ($name, $code) = @_;
    return if $wanted && $name !~ /$wanted/;
    $hosts->make_primary('db1');
    $hosts->wait_healthy;
    $code->();
    return $hosts->still_works("after $name");
}

# Version 3 of the configuration, to which the manual returns, is the last one before the backups.
$hosts->install;
run_all('security', 'The operator role', 'db1');
PgHaCluster::append("$dir/pgpass", "*:*:*:operator:...\n");
on('db1', q{pg_hactl config set --hba 'host postgres operator samenet scram-sha-256'});
on('db1', 'pg_hactl config set pg_ha.ignored_checks=pg_hba.conf');
run_all('backups', 'Setting up', 'db2');
$hosts->backup_now($hosts->wait_whole(120));

part('checks' => sub {
    like(run_all('administration', 'Checking cluster status', 'db2'), qr/^healthy/, 'the status is healthy');
    is(run_all('administration', 'What to alert on', $_), "healthy|{}\n", "$_ raises no alert") for $hosts->names;
    like(run_all('health', 'Member health', 'db2'), qr/^db3\|t\|t\|/m, 'db3 is fit');
    like(run_all('health', 'Damaged data', 'db2'), qr/db3 has the same data/, 'and has the same data');
    $hosts->poll('db2', q{SELECT count(*) FROM ha_slots WHERE member IS NULL AND state <> 'none'}, 1, 'db2 has a slot');
    like(run_all('archiving', 'One archive for the cluster', 'db2'), qr/pg_ha_archive/, 'a standby retains WAL');
    like(run_all('backups', 'A full repository', 'db1'), qr/No backup has expired/, 'the only backup stays');
    like(run_all('troubleshooting', 'Unexpected failovers', 'db3'), qr/db1.*primary/, 'the operator sees the events');
    follow('troubleshooting', 'Troubleshooting', sub {
        my (undef, $output) = $hosts->try_on('db2', $hosts->next_command->{text});
        like($output, qr/^ok +repository/m, 'doctor has tested the repository');
        unlike($output, qr/^FAIL(?!.*(?:fsync is off|is in memory))/m, "and objects only to this test's shortcuts");
    });
    follow('restore', 'Getting a table back', sub {
        my $time = $hosts->sql('db1', 'SELECT now()');
        like(run('db2', with => [ '10 minutes ago' => $time ]), qr/scratch server has the data/, 'a time is restored');
        run('db2');
    });
});

part('configuration' => sub {
    $hosts->add_program(editor => q{echo "jit = off" >>"$1"});
    like(run_all('configuration', 'Changing settings', 'db2', with => [ 'pg_hactl' => 'VISUAL=editor pg_hactl' ]),
        qr/reset work_mem.*set jit.*log_lock_waits/s, 'each command has made its change');
    PgHaCluster::write_file("$dir/rules.conf", "host app app samenet scram-sha-256\n");
    run_all('configuration', 'Changing pg_hba.conf and pg_ident.conf', 'db2');
    like(run_all('configuration', 'History and undo', 'db2'), qr/archiving stay as they are/,
        'backups outlast an undo');
    run_all(@$_, 'db2') for [ 'failover', 'Failure detection' ], [ 'configuration', 'Protocol settings' ],
        [ 'failover', 'Loss of a standby' ];
    run_all('monitoring', 'Webhooks', 'db2', with => [ 'https://chat.example.com' => 'http://localhost:8000' ]);
    on('db1', 'pg_hactl config undo');
});

part('restarts' => sub {
    run_all('configuration', 'Raising a limit', 'db2');
    is($hosts->sql($_, 'SHOW max_connections'), 200, "$_ has the limit") for $hosts->names;
    run_all('monitoring', 'Enabling the HTTP port', 'db3');
    run_all('proxies', 'HAProxy', 'db3', with => [ '/tmp/' => "$dir/" ]);
    like(PgHaCluster::read_file("$dir/haproxy.cfg"), qr/db3:5432.*8008/, "HAProxy's file has the members");
    run_all('configuration', 'Rolling restart', 'db1');

    $hosts->make_primary('db1');
    on('db1', 'pg_hactl config set max_files_per_process=900');
    stop('db3');
    on('db3', q{echo "work_mem = 'a lot'" >>$PGDATA/pg_ha.cluster.conf});
    isnt(($hosts->try_on('db3', 'systemctl start postgresql'))[0], 0, 'db3 does not start');
    run_all('configuration', 'If a server does not start', 'db3', with => [ 'mv ' => 'cd $PGDATA; mv ' ]);
    start('db3');
    $hosts->wait_whole(120);
    on('db1', 'pg_hactl config undo');
});

part('clients' => sub {
    for ([ 'router', 'Router', 1 ], [ 'clients', 'Connecting clients', 0 ]) {
        my ($page, $heading, $installs) = @$_;
        follow($page, $heading, sub {
            run('db1') if $installs;
            $hosts->start_router($hosts->next_command);
            like(run('db1', with => [ 'psql' => 'echo TABLE orders | psql' ]), qr/ id /, 'psql connects');
        });
    }
    follow('pooling', 'Connection pooling', sub { $hosts->start_router($hosts->next_command) });
    run_all('replay', 'Transaction replay', 'db1');
    $hosts->sql('db1', 'CREATE TABLE payment (id int)');
    my $token;
    follow('clients', 'Unknown commit outcome', sub {
        my ($first, $second) = map { +{ language => 'sql', text => $_ } } split /\n\n/, $hosts->next_command->{text};
        chomp($token = on('db1', $hosts->script_for('db1', $first)));
        is(on('db1', $hosts->script_for('db1', $second, TOKEN => $token)), "committed\n", 'the outcome is known');
    });
    run_all('clients', 'Read-your-writes', 'db2', with => [ TOKEN => $token ]);
    is($hosts->sql('db2', 'TABLE payment'), 17, 'the standby has the row');
});

part('switchovers' => sub {
    $hosts->add_program(at => 'exec sh -e');
    follow('administration', 'Switchover', sub {
        run('db3') for 1, 2;
        for (1, 2) {
            $hosts->make_primary('db1');
            like(run('db3'), qr/^db2 is the primary/m, 'db2 takes over');
        }
    });
    follow('replication-slots', 'Before a switchover', sub { run('db2') });
    $hosts->sql('db2', q{SELECT pg_drop_replication_slot('reader')});
    like(run_all('replication-slots', 'A consumer is ahead of the new primary', 'db2'), qr{^1\s+\w+/\w+}m,
        'the history has the end of each timeline');
    $hosts->make_primary('db1');
    follow('administration', "Patching the primary's host", sub {
        my $reboot = sub { stop($_[0]); start($_[0]); $hosts->wait_whole(120); $hosts->wait_healthy; };
        $hosts->wait_healthy;
        run('db1');
        $reboot->($_) for qw(db2 db3);
        run('db1');
        $reboot->('db1');
        run('db1');
    });
    $hosts->wait_healthy;    # db2 restarts after the switchover
    run_all('administration', $_, 'db2') for 'Maintenance mode', 'Fencing a standby';
    follow('administration', 'Failover drill', sub {
        # This router has neither TLS nor a key, so it asks for the plain password. A libpq from 16 on must be allowed
        # to send that.
        my (undef, $answer) = $hosts->try_on('db2', 'pg_hactl status -d require_auth=none');
        my $has_option = $answer !~ /invalid connection option/;
        my $router = 'host=localhost sslmode=disable' . ($has_option ? ' require_auth=password' : '');
        for ([], [ 'db1:6432' => "'$router'" ]) {
            $hosts->wait_healthy;
            run('db2', with => $_);
        }
    });
});

part('outages' => sub {
    follow('members', 'Planned shutdown of several servers', sub {
        run('db3');
        my ($status, $remove) = map { $hosts->next_command } 1, 2;
        $hosts->wait_whole(120);
        like(($hosts->try_on('db3', $status->{text}))[1], qr/3 voters/, 'db3 alone is no majority');
        for my $name (qw(db1 db2)) {
            lose($name);
            on('db3', $hosts->script_for('db3', $remove, NAME => $name));
            last if $hosts->sql('db3', 'SELECT voters FROM ha_cluster') == 1;
        }
        stop('db2') if -e $hosts->data('db2') . '/postmaster.pid';
        $hosts->add_order;
        start(qw(db1 db2));
    });

    $hosts->make_primary('db1');
    $hosts->add_order;
    $hosts->poll('db3', 'SELECT pg_last_wal_receive_lsn() >= ' . $hosts->sql('db1',
        'SELECT quote_literal(pg_current_wal_flush_lsn())'), 't', 'db3 has each commit');
    $hosts->hold_stream('db1', $_) for qw(db2 db3);
    $hosts->sql('db1', 'SET synchronous_commit = local; CREATE TABLE only_on_db1 AS SELECT 1');
    $hosts->power_off(qw(db1 db2));
    follow('failover', 'Forced failover', sub {
        $hosts->until_true(60, 'db3 sees no primary',
            sub { !($hosts->try_on('db3', 'pg_hactl failover --dry-run'))[0] });
        like(($hosts->try_on('db3', 'pg_hactl status'))[1], qr/"pg_hactl failover"/, 'the status names the way out');
        like(run('db3'), qr/possible data loss/, 'the dry run names the risk');
        run('db3', typed => "db3\n");
        start(qw(db1 db2));
    });
    $hosts->wait_whole(240);
    like(run_all('failover', 'Inspecting diverged WAL', 'db1'), qr/committed/, 'db1 has kept its diverged commit');
});

part('members' => sub {
    run_all('members', 'Re-cloning a standby', 'db3', typed => "y\n");
    $hosts->wait_whole(120);
    follow('members', 'Moving a data directory', sub {
        my ($old, $new) = ($hosts->data('db2'), "$dir/moved");
        stop('db2');
        on('db2', "mv $old $new; mv $old.pg_ha $new.pg_ha");
        on('db2', "sed -i 's|$old.pg_ha|$new.pg_ha|' $new/postgresql.auto.conf");
        $hosts->set_data_directory('db2', $new);
        start('db2');
    });
    $hosts->wait_healthy;
    follow('members', 'Removing a server', sub {
        run('db3', typed => "y\n");
        move_away('', 'db3');
        follow('members', 'Cloning manually', sub {
            my $login = "user=ha_replicator passfile=" . $hosts->state_directory('db1') . '/password';
            run('db3', with => [ 'user=replicator' => $login, db4 => 'db3', FILE => $hosts->secret('db1') ]);
            start('db3');
        });
        $hosts->wait_whole(120);
        lose('db3');
        run('db2');
    });

    # The new host has forgotten to mount the repository.
    move_away($_, 'db3') for '', '.pg_ha';
    $hosts->add_program(pgbackrest => qq{[ ! -e $dir/unmounted ] || [ \$HOST != db3 ] || [ "\$1" = version ] ||
        set -- --repo1-path=$dir/bin "\$@"\nPATH='$ENV{PATH}' exec pgbackrest "\$@"});
    PgHaCluster::write_file("$dir/unmounted", '');
    like(run_all('members', 'Adding a server', 'db3'), qr/WARNING:  .*could not archive WAL.*stanza is missing/,
        'join warns of a missing repository');
    unlink "$dir/unmounted";
    $hosts->add_own_rule('db3');
});

# The last steps of a procedure that makes a new cluster of db1.
sub join_others {
    move_away('', qw(db2 db3));
    unlike(run('db2 db3'), qr/could not archive/, 'the others join, and can archive');
    $hosts->add_own_rule(qw(db2 db3));
    $hosts->start_router;
    $hosts->backup_now('db1');
    return like(on('db1', 'pg_hactl backup check'), qr/all archived WAL/, 'the new cluster has a complete backup');
}

part('lost state' => sub {
    # The power fails before the first checkpoint of a new primary has ended.
    $hosts->make_primary('db2');
    $hosts->sql('db2', 'CREATE TABLE dirty WITH (fillfactor = 10) AS SELECT generate_series(1, 30000)');
    $hosts->switch_over('db2', 'db1');
    $hosts->wait_whole(120);
    $hosts->add_order;
    my $timeline = $hosts->sql('db1', 'SELECT timeline FROM ha_members WHERE is_self');
    $hosts->power_off;
    on($_, 'rm -r $PGDATA.pg_ha') for $hosts->names;
    start($hosts->names);
    follow('members', 'Lost state directories', sub {
        safety(like(run($all), qr/\A$timeline\|/, 'db1 reports the newest timeline'));
        stop($hosts->names);
        move_away('.pg_ha', $hosts->names);
        on('db1', 'rm $PGDATA/pg_ha.echo $PGDATA/standby.signal');
        start('db1');
        run('db1', typed => "y\n");
        run('db1');
        join_others();
    });
});

part('manual restore' => sub {
    $hosts->backup_now('db1');    # another host's backup would listen at that host's address
    $hosts->add_order;
    my $time = $hosts->sql('db1', 'SELECT now()');
    $hosts->as_application('DROP TABLE orders');
    $hosts->archive_all('db1');
    follow('manual-restore', 'Restoring the whole cluster', sub {
        stop(reverse $hosts->names);
        move_away('.pg_ha', $hosts->names);
        my $file = (sort glob $hosts->state_directory('db1') . '.away/backup/*.conf')[-1];
        on('db1', 'find $PGDATA -mindepth 1 -delete');
        run('db1', with => [ FILE => $file, DATA_DIRECTORY => $hosts->data('db1'), '2026-12-27 14:05:00+00' => $time ]);
        start('db1');
        $hosts->poll('db1', 'SELECT pg_is_in_recovery()', 'f', 'the restored server accepts writes', 240);
        run('db1', typed => "y\n");
        run('db1') for 1, 2;
        join_others();
    });
});

part('secrets' => sub {
    follow('security', 'Rotating the secret', sub {
        run('db2');
        on('db2', 'pg_hactl rotate --without db3; pg_hactl invite >invitation');
        run('db3', with => [ '=-' => '=- <invitation' ]);
    });
    $hosts->wait_healthy;
    follow('security', 'Rotating manually', sub {
        my $secret = $hosts->secret('db1');
        my $spread = sub {
            my ($count) = @_;
            my %size = map { $_ => $hosts->log_size($_) } $hosts->names;
            on($_, "[ $_ = db1 ] || install -m 0600 $secret \$PGDATA.pg_ha/secret; pg_ctl reload") for $hosts->names;
            $hosts->wait_log($_, qr/$count accepted now/, "$_ accepts $count", $size{$_}) for $hosts->names;
        };
        run('db1');
        $spread->(2);
        on('db1', "sed -i '0,/^secret /{/^secret /d}' $secret");
        $spread->(1);
    });
    follow('security', 'Creating certificates', sub {
        run('db1');
        for my $command (map { $hosts->next_command } 1, 2) {
            on('db1', $hosts->script_for('db1', $command, db1 => $_)) for $hosts->names;
        }
    });
    follow('security', 'Switching to certificates', sub {
        for my $command (map { $hosts->next_command } 1 .. 5) {
            on($_, $hosts->script_for($_, $command, db1 => $_, '/etc/pg_ha' => "$dir/$_.etc")) for $hosts->names;
        }
        my $query = $hosts->next_command->{text};
        $hosts->poll($_, $query, qr/\A(?!.*instead of a certificate)/, "$_ sees only certificates") for $hosts->names;
        run($all);
        on($_, 'pg_ctl reload') for $hosts->names;
    });
    on('db1', 'pg_hactl switchover');
});

$hosts->has_followed_all('t/manual/procedures.pl') if !$wanted;
done_testing();
