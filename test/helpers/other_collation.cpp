// SPDX-License-Identifier: PostgreSQL
//
// LD_PRELOAD for a server whose C library has another version, which sorts text in the opposite order.
#include <clocale>
#include <cstdlib>
#include <dlfcn.h>

extern "C" const char *gnu_get_libc_version() {
    const char *version = std::getenv("OTHER_LIBC_VERSION");
    return version != nullptr ? version : "2.17";
}

extern "C" int strcoll_l(const char *left, const char *right, locale_t locale) {
    using Compare = int (*)(const char *, const char *, locale_t);
    static const auto compare = reinterpret_cast<Compare>(dlsym(RTLD_NEXT, "strcoll_l"));
    return -compare(left, right, locale);
}
