# SPDX-License-Identifier: PostgreSQL
#
# An application that depends on its server's host, and the ways in which a standby's host can differ from the
# primary's. It knows nothing of what pg_ha checks. Each difference must change one of the application's answers.
#
# The application's files are in the directory `host`. A server that differs sees its own copy of a directory.
package PgHaGrayHosts;

use strict;
use warnings;
use File::Basename qw(basename dirname);
use PgHaCluster;

my $zone = 'Pacific/Kiritimati';

my $make_files = <<'END';
mkdir -p "$0/locales"; cd "$0"
cp -aL /usr/lib/locale/C.utf8 "locales/$2"
cp "$1/fuzzystrmatch.so" shop.so
cp "$1/auto_explain.so" audit.so
echo 42 >prices.csv
request='openssl req -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'
$request -x509 -subj '/CN=Shop CA' -addext basicConstraints=CA:TRUE -keyout ca.key -out ca.crt
$request -new -subj /CN=db -keyout server.key -out server.csr
openssl req -config /dev/null -x509 -subj /CN=db -key server.key -out self_signed.crt
printf '%s\n' [ca] default_ca=shop [shop] database=index default_md=sha256 certificate=ca.crt private_key=ca.key \
    new_certs_dir=. rand_serial=yes unique_subject=no policy=names [names] commonName=supplied >ca.cnf
touch index
openssl ca -batch -config ca.cnf -in server.csr -days 365 -out server.crt
openssl ca -batch -config ca.cnf -in server.csr -startdate 200101000000Z -enddate 210101000000Z -out expired.crt
chmod 600 server.key
END

my $schema = <<"END";
CREATE EXTENSION file_fdw;
CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
CREATE ROLE shop LOGIN IN ROLE staff;
ALTER ROLE shop SET timezone = '$zone';
ALTER ROLE shop SET session_preload_libraries = 'audit';
CREATE FUNCTION sound(text) RETURNS text AS 'shop', 'soundex' LANGUAGE c STRICT IMMUTABLE;
CREATE TEXT SEARCH DICTIONARY synonyms (TEMPLATE = synonym, SYNONYMS = synonym_sample);
CREATE TEXT SEARCH CONFIGURATION products (COPY = simple);
ALTER TEXT SEARCH CONFIGURATION products ALTER MAPPING FOR asciiword WITH synonyms, simple;
CREATE TABLE products (description text);
CREATE INDEX ON products USING gin (to_tsvector('products', description));
CREATE TABLE customers (name text COLLATE names PRIMARY KEY);
INSERT INTO customers SELECT md5(n::text) FROM generate_series(1, 100) n;
GRANT SELECT, INSERT ON products, customers TO shop;
END

my %statements = (
    login => 'SELECT current_user',
    date => q{SELECT date(timestamptz '2020-02-01 12:00+00')},
    function => q{SELECT sound('pg_ha')},
    file => 'TABLE prices',
    search => q{INSERT INTO products VALUES ('postgres') RETURNING to_tsvector('products', description)},
    unique_key => 'INSERT INTO customers TABLE customers ON CONFLICT DO NOTHING RETURNING name',
);

sub host_directory { return $_[0]->dir . '/host'; }

sub zone_directory {
    my ($cluster) = @_;
    my (undef, $options) = PgHaCluster::run_command(10, "$cluster->{bindir}/pg_config", '--configure');
    my ($zones) = $options =~ /--with-system-tzdata=([^'\s]+)/;
    return dirname(($zones // $cluster->installed('sharedir') . '/timezone') . "/$zone");
}

sub dictionary_directory { return $_[0]->installed('sharedir') . '/tsearch_data'; }

# Returns a difference that runs this command in the server's own copy of a directory.
sub changed {
    my ($directory, $command) = @_;
    return sub {
        my ($cluster, $name) = @_;
        my $copy = $cluster->own_copy($name, $directory->($cluster));
        return $cluster->must_run(qw(sh -ec), qq{cd "\$0"; $command}, $copy);
    };
}

sub reject_application {
    my ($cluster, $name) = @_;
    my $rules = $cluster->data($name) . '/pg_hba.conf';
    return PgHaCluster::write_file($rules, "host all shop all reject\n" . PgHaCluster::read_file($rules));
}

my %differences = (
    login_rule => \&reject_application,
    setting => sub { PgHaCluster::append($_[0]->data($_[1]) . '/postgresql.conf', "DateStyle = German\n") },
    expired_certificate => changed(\&host_directory, 'mv expired.crt server.crt'),
    other_authority => changed(\&host_directory, 'mv self_signed.crt server.crt'),
    no_library => changed(\&host_directory, 'rm shop.so'),
    older_library => changed(\&host_directory, 'cp audit.so shop.so'),
    no_preloaded_library => changed(\&host_directory, 'rm audit.so'),
    no_file => changed(\&host_directory, 'rm prices.csv'),
    no_locale => changed(\&host_directory, 'rm -r locales/*'),
    no_dictionary => changed(\&dictionary_directory, 'rm synonym_sample.syn'),
    no_time_zone => changed(\&zone_directory, 'rm ' . basename($zone)),
    other_collation => sub { $_[0]->add_variable($_[1], LD_PRELOAD => $_[0]->dir . '/other_collation.so') },
);

sub differences { return keys %differences; }

# docs/health.md lets a server with this difference be promoted only as a last resort, or not at all.
sub is_last_resort { return $_[0] =~ /\A(?:no_library|no_locale|other_collation)\z/; }

# Before the first server starts.
sub install {
    my ($cluster) = @_;
    my $host = host_directory($cluster);
    $cluster->must_run(qw(sh -ec), $make_files, $host, $cluster->installed('pkglibdir'), $cluster->locale);
    $cluster->add_variable($_, LOCPATH => "$host/locales") for $cluster->names;
    $cluster->{settings} .= "\nssl = on\nssl_cert_file = '$host/server.crt'\nssl_key_file = '$host/server.key'\n"
        . "dynamic_library_path = '\$libdir:$host'";
    return;
}

sub create_schema {
    my ($cluster, $primary) = @_;
    my ($host, $locale) = (host_directory($cluster), $cluster->locale);
    return $cluster->sql($primary, <<"END");
CREATE COLLATION names (locale = '$locale');
$schema
CREATE FOREIGN TABLE prices (price int) SERVER files OPTIONS (filename '$host/prices.csv');
GRANT SELECT ON prices TO shop;
END
}

# Before this standby starts.
sub make_different {
    my ($cluster, $name, $difference) = @_;
    return $differences{$difference}->($cluster, $name);
}

# Returns the rows of each statement, or undef if it or its login fails. The errors go to the trial's log.
sub answers {
    my ($cluster, $name) = @_;
    my $login = $cluster->conninfo($name, 'shop') . ' connect_timeout=60 sslmode=verify-ca sslrootcert='
        . host_directory($cluster) . '/ca.crt';
    my %answers;
    for my $statement (sort keys %statements) {
        my $transaction = "BEGIN; $statements{$statement}; ROLLBACK";
        my ($status, $rows, $error) = $cluster->{ask}->ask('once', $login, $transaction, 60);
        print "# $statement on $name: $error" if $error;
        $answers{$statement} = $status == 0 ? $rows : undef;
    }
    return \%answers;
}

1;
