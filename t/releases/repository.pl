# SPDX-License-Identifier: PostgreSQL
#
# scripts/release, on a copy of the tree whose package build compiles nothing: what it refuses, what it writes, and
# whether a private apt accepts the result.  scripts/check-packages installs a real release.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Temp qw(tempdir);
use IPC::Open2 qw(open2);
use PgHaCluster;
use PgHaManual;
use Test::More;

my $root = "$FindBin::Bin/../..";
my $dir = tempdir(CLEANUP => 1);
chmod 0755, $dir;
local @ENV{qw(GNUPGHOME LC_ALL)} = ("$dir/gnupg", 'C');

# Returns the exit status and all output.
sub shell {
    my ($command) = @_;
    return (PgHaCluster::run_command(120, 'sh', '-ec', "exec 2>&1; cd $dir; $command"))[0, 1];
}

sub must {
    my ($command) = @_;
    my ($status, $output) = shell($command);
    die "$command ended with status $status:\n$output" if $status;
    return $output;
}

sub refused {
    my ($command, $reason, $name) = @_;
    my ($status, $output) = shell($command);
    ok($status && $output =~ $reason, $name) or diag "status $status: $output";
    return;
}

sub commit {
    my ($change) = @_;
    must("cd tree; $change; git add .; git -c user.name=t -c user.email=t\@example.invalid -c commit.gpgsign=false "
            . 'commit -q -m change');
    return;
}

# A new apt, which knows only this release, downloads the package.
sub download {
    my ($release) = @_;
    return "rm -rf apt; mkdir -p apt/etc/apt/sources.list.d apt/etc/apt/apt.conf.d apt/var/lib/apt/lists/partial; "
        . "mkdir -p apt/var/cache/apt; cp $release/pg_ha.sources apt/etc/apt/sources.list.d; cd apt; "
        . "echo 'Dir \"$dir/apt\"; Dir::State::status \"/dev/null\";' >conf; export APT_CONFIG=\$PWD/conf; "
        . "echo 'Acquire::https { CaInfo \"$dir/tls.crt\"; Proxy \"DIRECT\"; };' >>conf; "
        . 'apt-get update --error-on=any; apt-get download pg-ha-test';
}

plan skip_all => 'this test needs git, gpg, apt, dpkg-dev, openssl and python3'
    if (shell('for p in git gpg gpg-agent gpgv apt-get dpkg-buildpackage openssl python3; do command -v $p; done'))[0];

my @versioned = qw(src/core/version.hpp src/server/shared/compat.hpp Makefile debian/changelog rpm/pg_ha.spec
    META.json contrib/helm/Chart.yaml contrib/helm/values.yaml contrib/container/kubernetes.yaml);
must("mkdir tree; cd $root; cp --parents pg_ha.control @versioned scripts/lib/lib.sh scripts/release "
        . "scripts/check-version scripts/publish test/packages/checks.sh $dir/tree");
PgHaCluster::write_file("$dir/tree/debian/control", <<'END');
Source: pg-ha
Maintainer: t <t@example.invalid>
Rules-Requires-Root: no

Package: pg-ha-test
Architecture: all
Description: test
END
# Like pg_buildext, it rewrites debian/control.
PgHaCluster::write_file("$dir/tree/debian/rules", <<"END");
#!/usr/bin/make -f
clean build:
\techo >>debian/control
binary:
\tmkdir -p debian/tmp/DEBIAN && dpkg-gencontrol && dpkg-deb -b debian/tmp .. && test -z "\$\$BREAK_BUILD"
END
commit('chmod +x debian/rules; git init -q');
chomp(my $version = must('tree/scripts/check-version'));
my $release = 'tree/scripts/release';

for my $file (@versioned) {
    must("sed -i 's/$version/9.9/g' tree/$file");
    refused('tree/scripts/check-version', qr/^\Q$file\E has version 9\.9/, "another version in $file is reported");
    must('git -C tree checkout -q .');
}
commit("sed -i '1 s/$version/9.9/' debian/changelog");
refused("$release out", qr{debian/changelog has version 9\.9}, 'a release needs one version');
commit("sed -i '1 s/9.9/$version/' debian/changelog");
commit(q{sed -i '1 a Build-Depends: pg-ha-missing' debian/control});
refused("$release out", qr/apt build-dep/, 'a missing build dependency is refused with a hint');
commit('sed -i 2d debian/control');
must('touch tree/forgotten.cpp');
refused("$release out", qr/forgotten\.cpp/, 'an uncommitted file is refused by name');
must('rm tree/forgotten.cpp; mkdir -m 700 gnupg');
refused("$release --key unknown out", qr/cannot sign/, 'an unknown key is refused');
refused("$release --url http://localhost/pg_ha out", qr/add --key/, 'a network URL needs a key');
refused("$release --url /srv/pg_ha out", qr/cannot use the URL/, 'a path is not a URL');
refused("$release tree", qr/not an empty directory/, 'a directory with files is refused');
ok(!-e "$dir/out", 'the refusals came before the build');
refused("BREAK_BUILD=1 $release out", qr/the build failed/, 'a failed build is reported');
is(must('ls -A out'), '', 'it leaves no files, so the command can be repeated');

must("umask 077; $release --url file:$dir/out out");
is(must('git -C tree status --porcelain --ignored'), '', 'the tree is unchanged');
is(must('find out -mindepth 1 ! -perm -o=r'), '', 'every user can read the release');
is(must("tar -xOf out/pg_ha-$version.tar.gz pg_ha-$version/debian/control"), must('cat tree/debian/control'),
    'the archive has the committed files');
is(must('cd out; sha256sum -c SHA256SUMS | sed "s/: OK//" | sort'), must('ls out | grep -v SHA256SUMS'),
    'every file has a correct checksum');
must(download('out'));
ok(-s "$dir/apt/pg-ha-test_${version}_all.deb", 'apt accepts the unsigned repository');

must('gpg -q --batch --passphrase "" --quick-generate-key release@example.invalid ed25519 sign never');
END { local $? = 0; shell("gpgconf --homedir $dir/gnupg --kill gpg-agent") if $dir && -d "$dir/gnupg" }
must("$release --key release\@example.invalid --url file:$dir/signed signed");
must(download('signed'));
ok(-s "$dir/apt/pg-ha-test_${version}_all.deb", 'apt accepts the signed repository');
is((shell('gpg --dearmor <signed/pg_ha.asc >key.gpg; gpgv --keyring ./key.gpg signed/SHA256SUMS.asc signed/SHA256SUMS'))
    [0], 0, 'the published key verifies the checksums');

# The manual's command, with a web server on loopback.
must('mkdir www; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=127.0.0.1 '
        . '-addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt');
my $web_server = open2(my $announcement, my $input, 'python3', '-c', <<'END', $dir);
import http.server, os, ssl, sys
os.chdir(sys.argv[1] + "/www")
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("../tls.crt", "../tls.key")
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), http.server.SimpleHTTPRequestHandler)
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.shutdown_request = lambda request: request.unwrap().close()  # apt 3 needs TLS's own end of the connection
sys.stderr = open("../www.log", "w", buffering=1)
print(server.server_port, flush=True)
server.serve_forever()
END
END { kill 'TERM', $web_server if $web_server }
chomp(my $port = <$announcement> // die "the web server has not started\n");
must('gpg -q --batch --passphrase "" --quick-generate-key ops@example.com ed25519 sign never');
for my $command (map { $_->{text} } PgHaManual::commands_of('docs/install.md', 'The apt repository')) {
    $command =~ s{(?<=://)[^/]+}{127.0.0.1:$port}g;
    must('cd tree; ' . $command =~ s{/var/www/html}{$dir/www}r);
}
must('rm -r apt; ' . download('www/pg_ha'));
ok(-s "$dir/apt/pg-ha-test_${version}_all.deb", 'with only pg_ha.sources, apt accepts the published repository');
like(must('cat www.log'), qr{GET /pg_ha/\S*[.]deb \S+ 200}, 'the package has come from the web server');

must('mv signed original');
my %damage = (
    'a changed package' => ['printf xx | dd of=$(echo *.deb) bs=1 seek=200 conv=notrunc', qr/Hash Sum mismatch/],
    'a changed index' => ['sed -i s/test$/best/ Packages', qr/Hash Sum mismatch/],
    'a changed signed text' => ['sed -i s/^Label.*/Label:\ x/ InRelease', qr/is not signed/],
    'a missing signature' => ['rm InRelease', qr/is not signed/],
);
for my $name (sort keys %damage) {
    my ($change, $reason) = @{ $damage{$name} };
    must("rm -rf signed; cp -r original signed; cd signed; $change");
    refused(download('signed'), $reason, "apt refuses $name");
}

# scripts/publish, with stand-ins for the build and the checks. The one that $FAILING matches fails.
my %stand_ins = (
    'build-packages' => <<"END",
mkdir -p \$2 \$2.tree/DEBIAN
for name in pg-ha-test postgresql-15-pg-ha postgresql-16-pg-ha; do
    printf 'Package: %s\\nVersion: $version\\nArchitecture: all\\n' \$name >\$2.tree/DEBIAN/control
    dpkg-deb -b \$2.tree \$2
done
END
    manual => 'if echo "$0" | grep -e "${FAILING:-^$}" >&2; then exit 1; fi; mkdir $1; echo page >$1/index.html',
    map { ($_ => 'if echo "$0 $*" | grep -e "${FAILING:-^$}"; then exit 1; fi') } qw(check-packages check-containers));
PgHaCluster::write_file("$dir/tree/scripts/$_", "#!/bin/sh -e\n$stand_ins{$_}\n") for keys %stand_ins;
commit('chmod +x scripts/*');
my ($tag, $publish) = map { $_->{text} } PgHaManual::commands_of('docs/publishing.md', 'Making the files');
$publish = "KEY=ops\@example.com URL=https://127.0.0.1:$port/site; tree/$publish --dir scratch" =~ s{/srv/}{www/}r;
refused($publish, qr/git tag v$version/, 'only a tagged commit is published');
must("cd tree; $tag");
for my $check ('published 16 .*trixie', 'check-containers --postgres 17', 'manual') {
    refused("export FAILING='$check'; $publish", qr/$check.*nothing was published/s, "a failure of $check ends it");
    is(must('ls -A www'), "pg_ha\n", 'it leaves no file');
}
must($publish);
is((shell(download("www/site/$_")))[0], 0, "apt accepts the repository for $_") for qw(bookworm trixie);
ok(-e "$dir/www/site/manual/index.html", 'the manual is published too');
my $verify = join '; ', map { $_->{text} } PgHaManual::commands_of('docs/publishing.md', 'Verifying a download');
is(must("cd www/site; ($verify) 2>/dev/null | sed 's/: OK//' | sort"),
    must(q{find www/site -type f -printf '%P\n' | grep -v ^SHA256SUMS | sort}), 'each file has a signed checksum');

done_testing();
