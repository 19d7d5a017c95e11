# SPDX-License-Identifier: PostgreSQL
#
# A standby whose host cannot run the schema reports PostgreSQL's error, until the host is repaired. An error that the
# primary shares is no defect, and a library that crashes or hangs harms no server.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaSchemaHosts;
use PgHaShortForm qw(end_short_form);
use Test::More;
use Time::HiRes qw(sleep);

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaSchemaHosts->new(settings => "autovacuum = off\n", limit => 600);
$cluster->start_all;
my $prices = $cluster->tablespace_location . '/prices.csv';
sub own_prices { return $cluster->disk($_[0], 'space') . '/prices.csv'; }
PgHaCluster::write_file(own_prices($_), "1\n") for $cluster->names;

# The standbys get all this through WAL. The last three objects fail on every host.
$cluster->sql('london', 'CREATE DATABASE shop');
$cluster->in_database('london', 'shop', <<"END");
CREATE EXTENSION hstore; CREATE EXTENSION fuzzystrmatch; CREATE EXTENSION file_fdw;
CREATE TEXT SEARCH DICTIONARY synonyms (TEMPLATE = synonym, SYNONYMS = synonym_sample);
CREATE TEXT SEARCH DICTIONARY phrases (TEMPLATE = thesaurus, DICTFILE = thesaurus_sample, DICTIONARY = english_stem);
CREATE TEXT SEARCH DICTIONARY words (TEMPLATE = ispell, DICTFILE = ispell_sample, AFFFILE = ispell_sample);
CREATE ROLE app; ALTER ROLE app SET timezone = 'Pacific/Kiritimati';
ALTER ROLE app IN DATABASE shop SET session_preload_libraries = auto_explain;
CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
CREATE FOREIGN TABLE prices (price int) SERVER files OPTIONS (filename '$prices');
CREATE FOREIGN TABLE nowhere (price int) SERVER files OPTIONS (filename '$prices.old');
CREATE ROLE former; ALTER ROLE former SET session_preload_libraries = uninstalled;
CREATE FUNCTION obsolete(text) RETURNS text AS 'fuzzystrmatch', 'soundex' LANGUAGE c;
UPDATE pg_proc SET prosrc = 'removed' WHERE proname = 'obsolete';
END

# Each fault is a pair of code and the pattern of its report. The next pair's reports show that this one has ended.
sub differ {
    my ($what, %faults) = @_;
    my @names = sort keys %faults;
    $faults{$_}[0]->($_) for @names;
    $cluster->hurry(@names);
    $cluster->expect_defects('london', $what, map { "$_ schema_fails: $faults{$_}[1]" } @names);
    $cluster->restore_files($_) for @names;
    return;
}

sub without { my @file = @_; return sub { $cluster->hide_file($_[0], @file) }; }
sub with_library { my @change = @_; return sub { $cluster->replace_library($_[0], @change) }; }

differ('a time zone and a dictionary',
    paris => [ without('zones', 'Kiritimati'), '.*invalid value for parameter "TimeZone": "Pacific/Kiritimati"' ],
    rome => [ without('dictionaries', 'synonym_sample.syn'), '.*"synonyms": could not open synonym file' ]);
is($cluster->sql('london', q{SELECT bool_and(can_serve AND can_be_promoted) FROM ha_fitness WHERE name <> 'london'}),
    't', 'both standbys stay fit');
end_short_form();

differ('an older library, and one without its dependency',
    paris => [ with_library('hstore', 'cp "${0%/*}/citext.so" "$0"'), '.*could not find function "ghstore_\w+"' ],
    rome => [ with_library('hstore', 'sed s/libc.so.6/libX.so.6/g "$0-hidden" >"$0"'), '.*could not load library' ]);

differ('a library of a role, and the file of a thesaurus',
    paris => [ without('lib', 'auto_explain.so'), '.*session_preload_libraries: could not access file "auto_explain"' ],
    rome => [ without('dictionaries', 'thesaurus_sample.ths'), '.*"phrases": could not open thesaurus file' ]);

# Neither a reload nor DDL is needed.
unlink own_prices('paris') or die "unlink: $!\n";
$cluster->expect_defects('london', 'the file of a foreign table',
    'paris schema_fails: cannot read a foreign table: could not access file ".*prices.csv');
PgHaCluster::write_file(own_prices('paris'), "1\n");
$cluster->expect_defects('london', 'the defect ends when the file is back');

# The loader gets SIGBUS from a library that was copied in part, and waits forever for a named pipe.
my $truncated = with_library('hstore', 'head -c 4096 "$0-hidden" >"$0"');
differ('a library that crashes, and one that hangs',
    paris => [ $truncated, 'crashes when it loads "\$libdir/hstore"' ],
    rome => [ with_library('hstore', 'mkfifo "$0"'), 'hangs when it loads "\$libdir/hstore"' ]);
$cluster->hurry(qw(paris rome));

# This library takes 7 s to load, as on a busy host, and is then found to be no module of PostgreSQL.
my $code = '__attribute__((constructor)) void f() { for (int i = 0; i < 70; i++) usleep(100000); }';
my $slow = with_library('hstore', "echo '$code' | " . 'cc -include unistd.h -shared -fPIC -x c -o "$0" -');
differ('a crash on the primary, and a slow library that does not count as hung',
    london => [ $truncated, 'crashes when it loads' ], paris => [ $slow, 'cannot load a library' ]);

# A user's text must not become a line of the list, or paris would load that library.
$cluster->hide_library('paris', 'cube');
$cluster->sql('london', q{ALTER ROLE former SET application_name = E'x\nl$libdir/cube';}
    . q{ALTER ROLE former SET timezone = 'Pacific/Fiji'});
$cluster->hide_file('rome', 'zones', 'Fiji');
$cluster->hurry($cluster->names);
$cluster->expect_defects('london', 'only rome has a defect', 'rome schema_fails');
$cluster->sql('london', 'ALTER ROLE former RESET timezone');
$cluster->expect_defects('london', 'it ends with the setting');

# With so many synonyms, the periodic trials of paris are minutes apart.
$cluster->enlarge_synonyms('paris');
$cluster->hide_file('paris', 'dictionaries', 'ispell_sample.dict');
$cluster->hurry('paris');
$cluster->expect_defects('london', 'an expensive trial finds a missing file', 'paris schema_fails');

# A trial runs in the database postgres. An attempt can meet one that was due for another reason.
my $trials = q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_ha scanner' AND datname = 'postgres'};
my $copies = 0;
$cluster->until_true(30, 'a new database without new requirements causes no trial', sub {
    $cluster->in_database('london', 'shop', 'CREATE DATABASE copy' . ++$copies);
    return !grep { sleep 0.1; $cluster->sql('paris', $trials) } 1 .. 20;
});

$cluster->restore_files('paris');
$cluster->expect_defects('london', 'the trial is repeated when a file is installed');

for my $name ($cluster->names) {
    my $log = $cluster->log_text($name);
    unlike($log, qr/terminated by signal|pg_ha scanner: (?:ERROR|WARNING)/, "$name logs no crash and no trial");
    unlike($log, qr/prices\.csv\.old|uninstalled|"removed"|cube"/, '... and has never reported a shared error');
}
done_testing();
