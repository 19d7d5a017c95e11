# SPDX-License-Identifier: PostgreSQL
#
# As PostgreSQL tests pg_upgrade: three members with the regression database and a subscription are upgraded, over ssh.
# The dumps of all databases, with their rows, must be equal before and afterwards.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaSafety;
use PgHaUpgrade;
use Test::More;

my $suite = $ENV{PG_HA_REGRESS} or plan(skip_all => 'needs micromamba');
my ($old, $new) = map { PgHaUpgrade::version($_) } qw(old new);

# The encoding, the locale, and further options of initdb.
my %locales = (
    utf8 => [qw(UTF8 es_AR.UTF-8)],
    latin1 => [qw(LATIN1 de_DE.ISO-8859-1)],
    euc_jp => [qw(EUC_JP ja_JP.EUC-JP)],
    sql_ascii => [qw(SQL_ASCII C)],
    icu => [qw(UTF8 es_AR.UTF-8 --locale-provider=icu --icu-locale=sv)],
);

# The regression tests add members to a built-in operator family.
my $not_dumped = qr/of integer_ops USING btree .*: a row is lost/;

sub create_regression_database {
    my ($cluster) = @_;
    local $ENV{PGCONNECT_TIMEOUT} = 60;
    my ($libraries) = map { s{/regress[.]so$}{}r } glob "$cluster->{bindir}/../lib/regress.s[o]";
    my (undef, $text) = PgHaCluster::run_command(1800, "$suite/pg_regress", "--inputdir=$suite", "--dlpath=$libraries",
        "--schedule=$suite/parallel_schedule", "--outputdir=$cluster->{dir}/regress", "--bindir=$cluster->{bindir}",
        qw(--host=127.0.0.1 --user=postgres), '--port=' . $cluster->node('london')->{port});

    # Some tests expect UTF-8, or another minor release.
    my $passed = () = $text =~ /[.]{3} ok|^ok \d+/mg;
    cmp_ok($passed, '>', 150, "$passed regression tests have passed") or $cluster->give_up($text);

    $cluster->psql('london', 'regression', <<'END');
UPDATE pg_proc SET probin = regexp_replace(probin, '^/.*/', '$libdir/') WHERE probin ~ '^/';
END

    # PostgreSQL itself cannot upgrade these.
    $cluster->psql('london', 'regression', <<'END') if $old < 16;
ALTER TABLE tab_core_types DROP COLUMN aclitem;
DROP TABLE gtest_normal_child, gtest_normal_child2;
END

    # pg_hactl refuses LZ4 data for a build without LZ4, such as conda-forge's PostgreSQL 16.
    my (undef, $options) = PgHaCluster::run_command(60, PgHaUpgrade::bindir('new') . '/pg_config', '--configure');
    $cluster->psql('london', 'regression', <<'END') if $options !~ /--with-lz4/;
SELECT format('DROP TABLE IF EXISTS %I CASCADE', relname) FROM pg_class
WHERE relkind IN ('r', 'p') AND relname ~ '^cm(data|move|part)' \gexec
END
    $cluster->drop_column_versions('london', 'regression');

    # Without the versions of its columns, the row of an altered composite type is unreadable.
    return $cluster->psql('london', 'regression', <<'END');
DO $$ DECLARE name regclass; BEGIN
    FOR name IN SELECT oid FROM pg_class WHERE relkind = 'r' AND oid >= 16384 LOOP
        BEGIN
            EXECUTE format('SELECT count(whole::text) FROM ONLY %s whole', name);
        EXCEPTION WHEN OTHERS THEN
            EXECUTE format('TRUNCATE %s', name);
        END;
    END LOOP;
END $$
END
}

# All that may differ, which is PostgreSQL's own doing.
sub without_known_differences {
    local ($_) = @_;
    s/^(?:-- Dumped from database version|\\(?:un)?restrict) .*\n//mg;

    # Minor releases differ in this optional keyword.
    s/\b((?:UPDATE|DELETE FROM|MERGE INTO) \S+) AS /$1 /g;
    if ($old < 16) {
        # Views have no needless qualifiers, memberships have options and a grantor, and XMLSERIALIZE has an option.
        s{^CREATE (?:OR REPLACE |MATERIALIZED )?VIEW \S+\K(.*?;)$}{ "$1" =~ s/(?:\b[a-z_]\w*|"\w+")[.]//gr }msge;
        s/^(GRANT \w+ TO \w+) WITH INHERIT TRUE GRANTED BY postgres;/$1;/mg;
        s/ NO INDENT\)/)/g;
    }
    if ($old < 17) {
        # ALL includes the new privilege MAINTAIN.
        s/^REVOKE SELECT,INSERT,REFERENCES,DELETE,TRIGGER,TRUNCATE,UPDATE ON/REVOKE ALL ON/mg;
        s/^(GRANT [A-Z,]+),MAINTAIN\b/$1/mg;
    }
    return $_;
}

sub dump_of {
    my ($cluster, $name, $label, @options) = @_;
    my $file = "$cluster->{dir}/$label.sql";
    local $ENV{PGCONNECT_TIMEOUT} = 60;
    my ($status, undef, $error) = PgHaCluster::run_command(900, PgHaUpgrade::bindir('new') . '/pg_dumpall', '-f', $file,
        qw(--no-sync -h 127.0.0.1 -U postgres -p), $cluster->node($name)->{port}, @options);
    $cluster->give_up($error) if $status != 0;
    PgHaCluster::write_file("$file.compared", without_known_differences(PgHaCluster::read_file($file)));
    return "$file.compared";
}

sub difference { return (PgHaCluster::run_command(300, qw(diff -a -U1), @_))[1]; }

for my $variant (split ' ', $ENV{PG_HA_LOCALES}) {
    my ($encoding, $locale, @initdb) = @{ $locales{$variant} };
SKIP: {
        skip('the two versions have different releases of ICU', 1) if @initdb && !PgHaUpgrade::have_same_icu();
        my $cluster = PgHaUpgrade->new(encoding => $encoding, more_ports => 2, limit => 3400,
            initdb => [ "--locale=$locale", '--lc-messages=C', @initdb ],
            settings => "shared_buffers = 64MB\nmax_prepared_transactions = 10\nwal_keep_size = 2GB");
        $cluster->make_locale($locale) if $locale ne 'C';
        $cluster->start_all(\&create_regression_database);
        $cluster->start_ssh($cluster->{more_ports}[0]);
        $cluster->subscribe('london', $cluster->{more_ports}[1]);

        # The regression database has the locale C for money. The role's name is valid in each of the encodings.
        $cluster->psql('london', 'postgres', <<'END');
CREATE TABLE fees (fee money DEFAULT '1500' CHECK (fee <= '5000'::money));
SELECT format('CREATE ROLE %I', E'mu\303\261oz') \gexec
INSERT INTO fees DEFAULT VALUES;
END
        $cluster->drop_column_versions('london');
        $cluster->write_rows('london', 1);
        my $before = dump_of($cluster, 'london', 'before');
        cmp_ok(-s $before, '>', 10_000_000, "$variant: the dump has the regression database");

        my $result = $cluster->must_upgrade('london', "$variant: the upgrade works",
            '--accept-slot-loss', $cluster->accepting_changes('london'));
        is_deeply([ grep { /^Changed/ && !/$not_dumped/ } @{ $result->{tasks} } ], [],
            'the rehearsal has found only what pg_dump leaves out');
        $cluster->runs('new');
        $cluster->run_task('london', $result, 'subscription "reader"') if $old < 17;
        is(difference($before, dump_of($cluster, 'london', 'after')), '', "$variant: the dumps are equal");

        $cluster->sql('publisher', 'INSERT INTO news VALUES (2)');
        $cluster->poll_rows('london', 'SELECT count(*), sum(id) FROM news', '2|3', 'the subscription continues');
        $cluster->is_sound('london', '1');
        $cluster->psql('london', 'regression', 'ALTER TABLE tenk1 ALTER odd SET DEFAULT 1');
        like(difference($before, dump_of($cluster, 'london', 'changed')), qr/^[+] +odd integer DEFAULT 1/m,
            'negative control: the comparison finds a changed default');
        $cluster->end;
    }
}
done_testing();
