# SPDX-License-Identifier: PostgreSQL
#
# pg_ha masks the secret characters of an invitation, and no other text: not in the log, in pgaudit's lines, in
# pg_stat_activity, in current_query() or in an error message.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new(settings => "log_statement = all\n");
my ($libraries) = $cluster->must_run('pg_config', '--pkglibdir') =~ /(.+)/;
($libraries) = glob "/usr/lib/postgresql/${\PgHaCluster::major()}/lib" if !-e "$libraries/pgaudit.so";
my $audits = $libraries && -e "$libraries/pgaudit.so";
$cluster->init('london');
PgHaCluster::append($cluster->data('london') . '/postgresql.conf',
    "shared_preload_libraries = 'pg_ha, $libraries/pgaudit'\npgaudit.log = 'read, write'\n") if $audits;
$cluster->start('london');
$cluster->sql('london', 'CREATE ROLE app LOGIN; CREATE TABLE payroll (); GRANT ALL ON payroll TO app');

# Returns the output, and what the server has logged.
sub run {
    my ($role, @statements) = @_;
    my $offset = $cluster->log_size('london');
    my (undef, $out, $err) = PgHaCluster::run_command(60, "$cluster->{bindir}/psql", '-XAtq',
        (map { ('-c', $_) } @statements),
        "host=127.0.0.1 port=${\$cluster->node('london')->{port}} dbname=postgres user=$role");
    return ("$err$out", $cluster->log_text('london', $offset));
}

sub shows {
    my ($role, $text, $expected, $what) = @_;
    my $statement = 'SELECT current_query(), query FROM pg_stat_activity WHERE pid = pg_backend_pid() /* ha_join */ ';
    my ($out, $log) = run($role, $statement . $text);
    my $logged = $expected =~ s/\n/\n\t/gr;
    my $audited = $logged =~ s/"/""/gr;
    subtest "$role: $what" => sub {
        is($out, "$statement$expected|$statement$expected\n", 'current_query() and pg_stat_activity');
        like($log, qr/statement: \Q$statement$logged\E$/m, 'log_statement');
        SKIP: {
            skip 'pgaudit is not packaged for this version', 1 if !$audits;
            like($log, qr/AUDIT: .*\Q$audited\E/, 'pgaudit');
        }
    };
    return;
}

my ($id, $key, $password, $stars) = ('1' x 32, '2a' x 32, '3b' x 32, '*' x 64);
my $head = "cluster=$id,secret=$key,role=ha_replicator,password=";
my $masked_head = $head =~ s/$key/$stars/r;
my $url = "https://example.com/?secret=$id&next=1";

for my $role (qw(app postgres)) {
    my $delete = 'AND true; DELETE FROM payroll';
    my $blanks = '/* secret=' . ' ' x 24 . "*/ $delete";
    shows($role, $blanks, $blanks, 'blanks after the word');
    shows($role, "AND '$url' <> ''", "AND '$url' <> ''", 'a URL');
    shows($role, "/* $head$password*/ $delete", "/* $masked_head$stars*/ $delete", 'a statement after an invitation');
    for my $rest ("*/ $delete --'", "*/AND(true)--'") {
        shows($role, "/*'$head$rest", "/*'$masked_head$rest", 'a statement in the place of the password');
    }
    shows($role, "--'$head\n$delete --'", "--'$masked_head\n$delete --'", 'the same on the next line');
}

for my $name (qw(alpha_follow ha_followers my_ha_backup_setup)) {
    my $text = "AND '$name(' <> 'password=mine s3-key=mine'";
    shows($_, $text, $text, "$name is not a function of pg_ha") for qw(app postgres);
}
my (undef, $following) = run('postgres', q{SELECT public."ha_follow" ('user=''r'' password=''its own''')});
like($following, qr/STATEMENT: .*user=''r'' password\*+$/m, 'control: ha_follow() is one');
my (undef, $mistyped) = run('postgres', q{SELECT ha_backup_setup('/x', 'cipher-pass: mistyped')});
like($mistyped, qr/STATEMENT: +SELECT ha_backup_setup\*+$/m, 'a failed setup of backups hides all its arguments');

my $two = "cluster=$id,secret=$key,secret=$key,tls=on,role=r,password=$password";
shows('app', "AND '$two' <> ''", "AND '${\($two =~ s/$key|$password/$stars/gr)}' <> ''", 'two secrets and TLS');
my $wrapped = "$head$password" =~ s/(.{50})/$1\n/gr;
shows('app', "AND '$wrapped' <> ''", "AND '${\(\"$masked_head$stars\" =~ s/(.{50})/$1\n/gr)}' <> ''", 'a wrapped line');
shows('postgres', "AND '${head}Own-pw!' <> ''", "AND '$masked_head*******' <> ''", "a site's password");
shows('app', "AND '${head}f()' <> ''", "AND '${masked_head}f()' <> ''", 'other roles can hide only digits');

# The text before the invitation, a site's password, and the text after it.
for my $form ([ q{' }, 'Own-pw!', q{'} ], [ qq{' ha_invite\n---\n }, 'Own-pw!', qq{\n(1 row)'} ],
    [ q{$$}, q{it's$"mine}, q{$$} ], [ q{$q$ }, 'a$$b', q{$q$} ], [ q{'}, 'pa$sword', q{'} ],
    [ q{'}, q{it''s"mine}, q{'} ], [ q{E'}, q{it\'s\\\\}, q{'} ], [ q{'''}, 'Own-pw!', q{'''} ])
{
    my ($before, $own, $after) = @$form;
    my ($plain, $hidden) = map { "AND $before$_$after <> '' AND true" } "$head$own", $masked_head . '*' x length $own;
    my $what = "$before$own$after" =~ s/\n/ /gr;
    shows('postgres', $plain, $hidden, $what);
    shows('app', $plain, $plain =~ s/$key/$stars/r, $what);
    my (undef, $refused) = run('postgres', "SET log_statement = none", "SELECT ha_join($before$head$own$after)");
    like($refused, qr/STATEMENT: .*password=\*{${\length $own}}(?!\*)/s, '... and a refused join logs no password');
}

my ($out, $log) = run('app', "SELECT '$url'::int");
like($_, qr/invalid input syntax for type integer: "\Q$url\E"/, 'an error has the whole URL') for $out, $log;
like($log, qr/STATEMENT: +SELECT '\Q$url\E'::int/, '... and its statement');
(undef, $log) = run('app', "SELECT '$head$password', 1 / 0");
like($log, qr/STATEMENT: +SELECT '\Q$masked_head$stars\E', 1 \/ 0/, 'an invitation hides no failed statement');
is(scalar(() = $log =~ /division by zero/g), 1, '... which is logged once');
unlike($log, qr/$key|$password/, '... without the secrets');
($out) = run('app', "DO \$\$BEGIN RAISE LOG 'a'; END\$\$; SELECT '$head$password', current_query() ~ '$key'");
is($out, "$head$password|t\n", 'a log message changes neither data nor the running statement');

done_testing();
