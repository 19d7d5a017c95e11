// SPDX-License-Identifier: PostgreSQL
//
// The cluster secret and its file.  Who holds the file is a member, so it is as private as a TLS
// key: 0600 or 0400, owned by the server's user, and never shown in a setting, log line or error.
#include "secret.hpp"

#include "os/descriptor.hpp"
#include "os/strings.hpp"
#include "os/user_text.hpp"

#include <boost/endian/conversion.hpp>

#include <cerrno>
#include <fcntl.h>
#include <stdexcept>
#include <string_view>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr std::string_view cluster_word = "cluster ";
constexpr std::string_view secret_word = "secret ";
constexpr std::size_t cluster_digits = 32;
constexpr std::size_t secret_digits = 64;

void fill_random(void *data, std::size_t size) {
    if (::getentropy(data, size) != 0)
        throw std::system_error(errno, std::generic_category(), "could not get random numbers");
}

// A word, blanks and that many hexadecimal digits.
void parse_line(std::string_view line, std::size_t number, std::string_view word, std::size_t digits, std::uint8_t *out) {
    word = os::trim_blanks(word);
    const std::string_view value = line.starts_with(word) ? os::trim_blanks(line.substr(word.size())) : "";
    const std::optional<std::string> bytes = os::from_hex(value);
    if (value.size() != digits || !bytes)
        throw os::TextError("is damaged: line " + std::to_string(number) + " must be \"" + std::string(word) + "\" and " +
                            std::to_string(digits) + " hexadecimal digits");
    std::copy(bytes->begin(), bytes->end(), out);
}

} // namespace

ClusterSecret secret_from_text(std::string_view text) {
    std::optional<ClusterSecret> secret;
    std::size_t number = 0;
    for (const std::string &written : os::text_lines(text, secret_text_bytes_max)) {
        const std::string_view line = os::trim_blanks(written);
        number++;
        if (line.empty())
            continue;
        if (secret) {
            parse_line(line, number, secret_word, secret_digits, secret->keys.emplace_back().data());
            continue;
        }
        std::array<std::uint8_t, 16> cluster{};
        parse_line(line, number, cluster_word, cluster_digits, cluster.data());
        secret = ClusterSecret{{boost::endian::load_big_u64(cluster.data()), boost::endian::load_big_u64(cluster.data() + 8)}};
    }
    if (!secret)
        throw os::TextError("is damaged: it is empty");
    if (secret->cluster == no_cluster)
        throw os::TextError("is damaged: the cluster ID is zero");
    if (secret->keys.size() > secret_keys_max)
        throw os::TextError("is damaged: it has more than " + std::to_string(secret_keys_max) + " lines \"secret\"");
    return *secret;
}

std::optional<ClusterSecret> parse_secret(std::string_view text) {
    try {
        return secret_from_text(text);
    } catch (const os::TextError &) {
        return std::nullopt;
    }
}

ClusterSecret make_secret() {
    ClusterSecret secret;
    do
        fill_random(&secret.cluster, sizeof(secret.cluster));
    while (secret.cluster == no_cluster);
    fill_random(secret.keys.emplace_back().data(), sizeof(SecretKey));
    return secret;
}

std::string text_of(const ClusterSecret &secret) {
    std::string text = std::string(cluster_word) + to_string(secret.cluster) + "\n";
    for (const SecretKey &key : secret.keys)
        text += std::string(secret_word) + os::to_hex(key) + "\n";
    return text;
}

void write_secret(const std::string &path, const ClusterSecret &secret) {
    errno = EEXIST;
    if (::access(path.c_str(), F_OK) == 0 || Fd(create_durably(path, text_of(secret))).get() < 0)
        fail("create cluster secret file", path);
}

ClusterSecret read_secret(const std::string &path) {
    const Fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (fd.get() < 0)
        fail("open cluster secret file", path);
    struct stat info {};
    if (::fstat(fd.get(), &info) != 0)
        fail("stat cluster secret file", path);
    const auto refusal = [&path](const std::string &why) { return std::runtime_error("cluster secret file \"" + path + "\" " + why); };
    if (!S_ISREG(info.st_mode))
        throw refusal("is not a regular file");
    if (info.st_uid != ::geteuid())
        throw refusal("does not belong to the user that runs the server");
    if ((info.st_mode & 07777) != 0600 && (info.st_mode & 07777) != 0400)
        throw refusal("must have mode 0600 or 0400");
    try {
        return secret_from_text(os::read_limited(fd.get(), path, secret_text_bytes_max));
    } catch (const os::TextError &error) {
        throw refusal(error.what());
    }
}

} // namespace pg_ha
