// SPDX-License-Identifier: PostgreSQL
#include "os/descriptor.hpp"
#include "support.hpp"

#include <fcntl.h>

namespace pg_ha::os {

namespace {

class Descriptors : public InDirectory {
protected:
    std::string read_back(const std::string &content, std::size_t most) {
        const std::string path = root_ + "/file";
        spill(path, content);
        const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
        return read_up_to(file.get(), most, path);
    }
};

TEST_F(Descriptors, AReadTakesMemoryForTheFileAndNotForItsLimit) {
    EXPECT_LE(read_back("1\t0/3000000\n", std::size_t{16} << 20).capacity(), 8192U);
}

TEST_F(Descriptors, AReadEndsWithTheFileOrAtItsLimit) {
    std::string content;
    for (int i = 0; i < 5000; i++)
        content += std::to_string(i);
    for (const std::size_t size : {0U, 1U, 4096U, 4097U, 8192U, 18000U}) {
        EXPECT_EQ(read_back(content, size), content.substr(0, size));
        EXPECT_EQ(read_back(content.substr(0, size), 100000), content.substr(0, size));
    }
}

} // namespace

} // namespace pg_ha::os
