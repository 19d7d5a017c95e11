# SPDX-License-Identifier: PostgreSQL
#
# The last line and the exit status of pg_hactl config and restart describe their effect, undo reverts the last change,
# and a pasted line means what it means in postgresql.conf.
use strict;
use warnings;
use Encode qw(encode);
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaConfig;
use PgHaCtl;
use Test::More;

my $cluster = PgHaConfig->new(limit => 900, settings => "pg_ha.lease_duration = '5s'\nwal_buffers = -1\n");
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
$cluster->start_with_roles;
$cluster->sql('london', 'GRANT pg_monitor TO replicator');
$cluster->poll($_, q{SELECT pg_has_role('replicator', 'pg_monitor', 'USAGE')}, 't', "$_ has the grant")
    for $cluster->names;
local @ENV{qw(PGHOST PGPORT)} = ($dir, $cluster->node('rome')->{port});
my $everywhere = qr{is in effect on london, paris, rome$}m;
my $admit = 'host postgres app 127.0.0.0/8 trust';
my $reject = 'host postgres app 127.0.0.1/32 reject';

sub config {
    my ($status, $pattern, $what, @arguments) = @_;
    return $ctl->says($status, $pattern, $what, 'config', @arguments);
}

sub alter_system {
    my ($name, $change) = @_;
    $cluster->sql($name, $_) for "ALTER SYSTEM $change", 'SELECT pg_reload_conf()';
    return;
}

sub logs_in { return $cluster->as_role('paris', 'app', 'SELECT 1') eq '1'; }

sub state_is {
    my ($expected, $what) = @_;
    return is($cluster->sql($cluster->wait_primary, q{SELECT coalesce(value, own), hba <> ''}
        . q{ FROM ha_settings, ha_config_current WHERE name = 'synchronous'}), $expected, $what);
}

subtest 'undo and history cover the protocol settings' => sub {
    config(0, qr{added "\Q$admit\E"}, 'an added line is named', qw(set --hba), $admit);
    config(0, qr{synchronous = $_}, "synchronous = $_", 'set', "pg_ha.synchronous=$_") for qw(off on on);
    config(0, qr{^2 .*synchronous = 'off'\n3 .*synchronous = 'on'\n\z}m, 'the history has each change', 'history');
    like($cluster->as_role($cluster->wait_primary, 'postgres', 'BEGIN; SELECT ha_config_undo(); ROLLBACK'),
        qr{inside a transaction block}, 'an undo that no rollback could revert is refused');
    for my $value (qw(off on)) {
        config(0, qr{^set pg_ha.synchronous = '$value'}, 'undo', 'undo');
        state_is("$value|t", 'reverts the setting, and keeps the line');
    }
    config(0, qr{removed "\Q$admit\E"}, 'the next undo names the line', 'undo');
    state_is('on|f', 'and removes it');
    config(1, qr{no change to undo}, 'then nothing is left', 'undo');
};

subtest 'show has settings that the cluster does not set' => sub {
    alter_system('paris', q{SET work_mem = '5MB'});
    $cluster->poll('paris', 'SHOW work_mem', '5MB', 'paris has its own value');
    config(0, qr{london +4MB +default\nwork_mem +paris +5MB +ALTER SYSTEM$}m, 'alone', qw(show work_mem));
    config(0, qr{^timezone +rome .*^pg_ha.synchronous}ms, 'and among others', qw(show synchronous TimeZone));
    config(1, qr{unrecognized.*"wrok_mem"}, 'a wrong name is an error', qw(show synchronous wrok_mem));
};

subtest 'an overridden setting' => sub {
    like(config(1, qr{ALTER SYSTEM RESET work_mem}, $_, qw(set Work_Mem=64MB)), qr{stored, but overridden on paris\n\z},
        'as its last line says') for 'set fails', 'also when repeated';
    PgHaCluster::write_file("$dir/settings", encode('UTF-16', "work_mem = 32MB\r\n"));
    config(1, qr{overridden on paris}, 'so does edit, here of UTF-16', qw(edit --file), "$dir/settings");
    config(1, qr{overridden on paris}, 'and undo', 'undo');
    $cluster->sql($cluster->wait_primary, 'ALTER ROLE app SET jit = on');
    config(0, qr{keep their own jit.*$everywhere}s, q{another setting succeeds, beside a role's}, qw(set jit=off));
    alter_system('paris', 'RESET work_mem');
    config(0, $everywhere, 'the hint helps', qw(set work_mem=64MB));
};

subtest 'lines without effect' => sub {
    config(0, $everywhere, 'a line admits the client', qw(set --hba), $admit);
    config(1, qr{line \d+ of \S+ \(\Q$admit\E\) matches before.*overridden on london, paris, rome\n\z}s,
        'and hides a later one', qw(set --hba), $reject);
    ok(logs_in(), 'as the client confirms');
    config(0, $everywhere, 'the hint helps', qw(set --first --hba), $reject);
    ok(!logs_in(), 'as the client confirms');
    config(0, $everywhere, 'a reset with effect', qw(reset --hba), $reject);
    config(0, qr{\(\Q$admit\E\) may match before}, "a narrower line that still admits a rejected role is named",
        qw(set --hba), 'host all app all reject');
    config(0, $everywhere, 'another reset', qw(reset --hba), 'host all app all reject');
    PgHaCluster::append($cluster->etc('paris') . '/pg_hba.conf', "$admit\n");
    PgHaCluster::write_file("$dir/no_rules", "# none\n");
    config(1, qr{overridden on paris\n\z}, 'an edit that revokes nothing fails', qw(edit hba --file), "$dir/no_rules");
    config(0, $everywhere, 'the line returns', qw(set --hba), $admit);
    config(1, qr{paris: line \d+ .* still matches.*overridden on paris\n\z}s, q{a member's own line remains},
        qw(reset --hba), $admit);
    PgHaCluster::append($cluster->etc('rome') . '/pg_ident.conf', "staff ann app\n");
    config(0, $everywhere, 'a mapping', qw(set --ident), 'staff ann app');
    config(1, qr{overridden on rome\n\z}, 'remains likewise', qw(reset --ident), 'staff ann app');
    for my $file ($cluster->etc('paris') . '/pg_hba.conf', $cluster->etc('rome') . '/pg_ident.conf') {
        PgHaCluster::write_file($file, PgHaCluster::read_file($file) =~ s/.*\n\z//r);
    }
};

subtest 'pasted lines' => sub {
    my @cases = (
        [ q{ = 'cp %p /wal/%f'  # command to use}, 'cp %p /wal/%f' ], [ qq{ = '%m # '\t\t# it's 'x'}, '%m # ' ],
        [ q{ = 'a\\\\b\\'c'}, q{a\\b'c} ], [ q{='it''s'}, q{it's} ], [ q{=''}, '' ],
        (map { [ $_, '8MB' ] } ' = 8MB', q{='8MB'}, "\t= '8MB'\r\n ", '=8MB # min 64kB', "\xC2\xA0=\xC2\xA08MB"),
        (map { [ "=$_", $_ ] } q{'a' && echo 'b'}, q{'}, q{'a''}, '%m # '));
    config(0, $everywhere, 'are accepted', 'set', map { " app.v$_$cases[$_][0]" } keys @cases);
    is($cluster->sql('paris', "SELECT current_setting('app.v$_') || '|'"), "$cases[$_][1]|", "case $_") for keys @cases;
    config(4, qr{HINT}, 'an invalid line is refused', 'set', $_)
        for q{app.x = 'a}, q{app.x = 'a';}, q{app.x='a';}, q{app.x = "a"}, q{#app.x = 1}, "app.x = 1\napp.y = 2",
        "app.x = \xE2\x80\x98a\xE2\x80\x99";
    config(1, qr{no-break space}, 'an invisible cause is named', qw(set --hba), $admit =~ s/ /\xC2\xA0/r);
    PgHaCluster::write_file("$dir/map", "#\xC2\xA0\n\e[32mstaff ann app\e[0m\n");
    config(1, qr{line 2 .* escape code}, 'also in a file', qw(edit ident --file), "$dir/map");
    $ctl->says(0, qr{^retention_time = 2h}, "also by @{$_}", @{$_}, q{pg_ha.retention_time = '2h' # short})
        for ['set'], [qw(config set)];
};

subtest 'a value that its library turns out to refuse' => sub {
    config(0, $everywhere, 'is accepted without the library', qw(set auto_explain.log_min_duration=5sec));
    my ($standby) = grep { $_ ne $cluster->wait_whole && $_ ne 'rome' } $cluster->names;
    my $restart = sub { alter_system($standby, @_); $cluster->stop($standby); $cluster->start($standby); };
    $restart->('SET shared_preload_libraries = pg_ha, auto_explain');
    $ctl->comes_to_say(0, qr{$standby.*auto_explain.log_min_duration is ignored}, 'and is then reported',
        'config', 'show');
    config(0, qr{in effect}, 'a valid one', qw(set auto_explain.log_min_duration=5s));
    $ctl->comes_to_say(0, qr{\A(?!.*is ignored)}s, 'is not', 'config', 'show');
    $restart->('RESET shared_preload_libraries');
    $cluster->wait_whole;
};

subtest 'a value that needs a restart' => sub {
    config(0, qr{is stored on .*\nA restart is pending}, 'is not yet in effect', qw(set shared_buffers=20MB));
    $ctl->says(0, qr{\A(?!.*WARNING)}s, 'and is no cause for a warning', qw(restart --rolling --dry-run));
    config(0, qr{reset shared_buffers}, 'undo', 'undo');
    my $primary = $cluster->wait_whole;
    PgHaCluster::append($cluster->data($primary) . '/postgresql.conf',
        "data_directory = '" . $cluster->data($primary) . "/'\n");
    $cluster->sql($primary, 'SELECT pg_reload_conf()');
    $cluster->poll($primary, q{SELECT pending_restart FROM pg_settings WHERE name = 'data_directory'}, 't',
        'PostgreSQL takes a final slash for a change');
    $ctl->says(0, qr{\A(?!.*restart pending)}s, 'but nothing is pending', qw(config show));
    alter_system($primary, q{SET wal_buffers = '1MB'});
    $ctl->says(0, qr{restart, new value of wal_buffers$}m, 'a size that was automatic',
        qw(restart --rolling --dry-run));
    alter_system($primary, 'RESET wal_buffers');
    alter_system($primary, q{SET shared_buffers = '24MB'});
    $ctl->says(0, qr{WARNING: +$primary becomes a standby.*config set '?shared_buffers=24MB}s,
        'unlike one that only the primary has', qw(restart --rolling --dry-run));
    $ctl->says(0, qr{^done: .* but the new primary \w+ has shared_buffers = '\w+' instead of '24MB'$}m,
        'the last line says where it is', qw(restart --rolling --patience 90));
};
done_testing();
