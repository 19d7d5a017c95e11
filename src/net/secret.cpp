// SPDX-License-Identifier: PostgreSQL
//
// The cluster secret and its file.  Who holds the file is a member, so it is as private as a TLS
// key: 0600 or 0400, owned by the server's user, and never shown in a setting, log line or error.
#include "credentials.hpp"

#include "os/descriptor.hpp"

#include <cerrno>
#include <fcntl.h>
#include <stdexcept>
#include <string_view>
#include <sys/random.h>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr std::string_view cluster_word = "cluster ";
constexpr std::string_view secret_word = "secret ";
constexpr std::size_t cluster_digits = 32;
constexpr std::size_t secret_digits = 64;
constexpr std::size_t cluster_line = cluster_word.size() + cluster_digits + 1;
constexpr std::size_t secret_line = secret_word.size() + secret_digits + 1;
constexpr std::size_t secret_file_bytes_max = cluster_line + secret_keys_max * secret_line;

void fill_random(void *data, std::size_t size) {
    auto *bytes = static_cast<unsigned char *>(data);
    while (size > 0) {
        const ssize_t n = ::getrandom(bytes, size, 0);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            throw std::system_error(errno, std::generic_category(), "could not get random numbers");
        bytes += n;
        size -= static_cast<std::size_t>(n);
    }
}

std::string hexadecimal(const SecretKey &bytes) {
    constexpr char digits[] = "0123456789abcdef";
    std::string out;
    for (const std::uint8_t byte : bytes) {
        out += digits[byte >> 4];
        out += digits[byte & 15];
    }
    return out;
}

bool digit(char c, std::uint8_t &out) {
    if (c >= '0' && c <= '9')
        out = static_cast<std::uint8_t>(c - '0');
    else if (c >= 'a' && c <= 'f')
        out = static_cast<std::uint8_t>(c - 'a' + 10);
    else
        return false;
    return true;
}

bool parse_bytes(std::string_view text, std::uint8_t *out) {
    for (std::size_t i = 0; i < text.size(); i += 2) {
        std::uint8_t high = 0;
        std::uint8_t low = 0;
        if (!digit(text[i], high) || !digit(text[i + 1], low))
            return false;
        out[i / 2] = static_cast<std::uint8_t>(high << 4 | low);
    }
    return true;
}

bool parse_line(std::string_view line, std::string_view word, std::uint8_t *out) {
    return line.starts_with(word) && line.back() == '\n' && parse_bytes(line.substr(word.size(), line.size() - word.size() - 1), out);
}

std::uint64_t big_endian(const std::uint8_t *bytes) {
    std::uint64_t value = 0;
    for (int i = 0; i < 8; ++i)
        value = value << 8 | bytes[i];
    return value;
}

} // namespace

std::optional<ClusterSecret> parse_secret(std::string_view text) {
    std::array<std::uint8_t, 16> cluster{};
    if (text.size() < cluster_line || text.size() > secret_file_bytes_max ||
        !parse_line(text.substr(0, cluster_line), cluster_word, cluster.data()))
        return std::nullopt;
    ClusterSecret out;
    out.cluster = {big_endian(cluster.data()), big_endian(cluster.data() + 8)};
    for (text.remove_prefix(cluster_line); !text.empty(); text.remove_prefix(secret_line)) {
        SecretKey key{};
        if (text.size() < secret_line || !parse_line(text.substr(0, secret_line), secret_word, key.data()))
            return std::nullopt;
        out.keys.push_back(key);
    }
    return out.cluster != no_cluster ? std::optional(out) : std::nullopt;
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
        text += std::string(secret_word) + hexadecimal(key) + "\n";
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
    const auto refuse = [&path](const std::string &why) {
        throw std::runtime_error("cluster secret file \"" + path + "\" " + why);
    };
    if (!S_ISREG(info.st_mode))
        refuse("is not a regular file");
    if (info.st_uid != ::geteuid())
        refuse("does not belong to the user that runs the server");
    if ((info.st_mode & 07777) != 0600 && (info.st_mode & 07777) != 0400)
        refuse("must have mode 0600 or 0400");
    const std::optional<ClusterSecret> secret = parse_secret(read_up_to(fd.get(), secret_file_bytes_max + 1, path));
    if (!secret)
        refuse("is damaged: it must have a line \"cluster\" (32 digits) and a line \"secret\" (64 digits)");
    return *secret;
}

} // namespace pg_ha
