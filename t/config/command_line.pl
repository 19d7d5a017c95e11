# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl config, run on a standby: each change is one command, and is in effect on all members when that ends.
use strict;
use warnings;
use FindBin;
use JSON::PP qw(decode_json);
use lib glob "$FindBin::Bin/../lib/*";
use PgHaConfig;
use PgHaCtl;
use PgHaShortForm qw(end_short_form);
use Test::More;

my $cluster = PgHaConfig->new;
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
$cluster->start_with_roles;
$cluster->sql('london', 'GRANT pg_monitor TO replicator');
$cluster->poll($_, q{SELECT pg_has_role('replicator', 'pg_monitor', 'USAGE')}, 't', "$_ has the grant")
    for $cluster->names;
local @ENV{qw(PGHOST PGPORT TMPDIR)} = ($dir, $cluster->node('rome')->{port}, "$dir/tmp");
delete local @ENV{qw(VISUAL EDITOR)};
mkdir "$dir/tmp" or die "mkdir: $!\n";
my $everywhere = qr{^version \d+ is in effect on london, paris, rome$}m;

sub config {
    my ($status, $pattern, $what, @arguments) = @_;
    return $ctl->says($status, $pattern, $what, 'config', @arguments);
}

sub all_have {
    my ($setting, $value) = @_;
    my @values = map { $cluster->sql($_, "SHOW $setting") } $cluster->names;
    is("@values", "$value $value $value", "$setting = $value at once");
    return;
}

sub logins {
    return join ' ', map { $cluster->as_role($_, 'app', 'SELECT 1') eq '1' ? 'yes' : 'no' } $cluster->names;
}

sub edit_with {
    my ($script, $status, $pattern, $what) = @_;
    PgHaCluster::write_file("$dir/editor", "$script\n");
    local $ENV{EDITOR} = "sh $dir/editor";
    return config($status, $pattern, $what, 'edit');
}

subtest 'wrong command lines' => sub {
    config(4, qr{HINT}, "@{$_}", @{$_})
        for ['set'], [qw(set work_mem 8MB)], [qw(set a=b --hba x)], [qw(set --hba), '# x'], [qw(set --hba), "a\nb"],
        [qw(reset a=b)], [qw(undo --to-version last)], [qw(edit other)];
};

subtest 'settings' => sub {
    config(0, qr{never been changed}, 'the history is empty at first', 'history');
    config(0, $everywhere, 'set', 'set', 'work_mem=8MB', q{Application_Name = 'it''s "x", y'});
    all_have('work_mem', '8MB');
    config(0, qr{^nothing changed: version 1}, 'again', qw(set work_mem=8MB));
    config(1, qr{"work_mem": "much".*HINT}s, 'a bad value refuses the whole change', qw(set jit=off work_mem=much));
    config(0, $everywhere, 'reset', qw(reset work_mem));
    all_have('work_mem', '4MB');
    config(0, qr{^set work_mem = '8MB'\n$everywhere}, 'undo', 'undo');
    all_have('work_mem', '8MB');
    config(0, qr{^2 .* postgres on rome +reset work_mem$}m, 'the history names who changed what', 'history');
    is(scalar @{ decode_json(config(0, qr{^\{}, 'as JSON', qw(history --json)))->{versions} }, 3, 'with each version');
};
end_short_form();

subtest q{pg_ha's own settings} => sub {
    config(0, qr{^retention_time = 2h in the whole cluster}, 'are passed on', qw(set pg_ha.retention_time=2h));
    config(1, qr{together with other}, 'alone', qw(set jit=off retention_time=3h));
    config(1, qr{cannot be reset.*HINT}s, 'and have no default', qw(reset pg_ha.retention_time));
};

subtest 'lines of pg_hba.conf' => sub {
    my $line = 'host postgres app 127.0.0.1/32 reject';
    is(logins(), 'yes yes yes', 'app may log in');
    config(0, $everywhere, 'one command adds a line', qw(set --hba), $line);
    is(logins(), 'no no no', 'which is in effect');
    config(0, qr{^nothing changed}, 'again', qw(set --hba), $line =~ s/ /\t/gr);
    config(0, qr{^pg_hba\.conf:\n\Q$line\E\n\n}m, 'show lists it once', 'show');
    config(1, qr{HINT}, 'a bad line is refused', qw(set --hba), 'host all all nonsense');
    config(1, qr{has no line}, 'another line cannot be removed', qw(reset --hba), 'host all all all trust');
    config(0, $everywhere, 'one command removes it', qw(reset --hba), $line);
    is(logins(), 'yes yes yes', 'app may log in again');
};

subtest 'edit' => sub {
    edit_with(q{sed -i s/8MB/9MB/ "$1"}, 0, $everywhere, 'an editor changes a setting');
    all_have('work_mem', '9MB');
    edit_with('true', 0, qr{^nothing changed}, 'or nothing');
    is_deeply([glob "$dir/tmp/*"], [], 'no file is left');
    edit_with(q{echo jit = perhaps >>"$1"}, 1, qr{Your text is kept.*--file \Q$dir\E/tmp/}, 'a bad edit is refused');
    my ($kept) = glob "$dir/tmp/*/postgresql.conf";
    is((stat $kept =~ s{/[^/]+$}{}r)[2] & oct 777, oct 700, 'and kept in a private directory');
    PgHaCluster::write_file($kept, PgHaCluster::read_file($kept) =~ s/perhaps/off/r);
    config(0, $everywhere, 'from where it can be stored', qw(edit --file), $kept);
    edit_with(qq{$ctl->{program} config set work_mem=10MB; echo jit = on >>"\$1"}, 1, qr{has changed since it was read},
        'an edit does not overwrite a change made meanwhile');
    all_have('work_mem', '10MB');
    config(1, qr{no terminal.*--file}s, 'no editor is started without a terminal', 'edit');
    config(1, qr{input is empty}, 'empty input removes nothing', qw(edit --file -));
    config(1, qr{larger than 256 kB}, 'endless input is refused', qw(edit --file /dev/zero));
    $cluster->must_run('sh', '-c', "printf 'map a b\\r\\n' | $ctl->{program} config edit ident --file -");
    like($cluster->file('paris', 'pg_ident.conf'), qr{^map a b$}m, 'the standard input replaces a part');
};

subtest 'show' => sub {
    $cluster->sql('paris', $_) for q{ALTER SYSTEM SET work_mem = '5MB'}, 'SELECT pg_reload_conf()';
    $ctl->comes_to_say(0, qr{^work_mem +10MB +paris: overridden by ALTER SYSTEM, runs with 5MB$}m,
        'an override is shown', qw(config show));
    config(0, qr{^work_mem +rome +10MB +10MB +cluster$}m, 'a name gives one row for each member', qw(show work_mem));
    my $shown = decode_json(config(0, qr{^\{}, 'as JSON', qw(show --json)));
    is_deeply([map { $_->{value} } grep { $_->{name} eq 'work_mem' } @{ $shown->{settings} }], [qw(10MB 5MB 10MB)],
        'with the same values');
    $cluster->stop('paris');
    config(0, qr{in effect on london, rome\n  paris is not reachable}, 'a change does not wait for a stopped member',
        qw(undo --to-version 0));
};
done_testing();
