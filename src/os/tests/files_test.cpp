// SPDX-License-Identifier: PostgreSQL
#include "os/files.hpp"
#include "support.hpp"

#include <stdexcept>

namespace pg_ha::os {

namespace {

class Files : public InDirectory {};

TEST_F(Files, OnlyAMissingFileIsEditedAsAnEmptyOne) {
    const std::string file = root_ + "/pg_hba.conf";
    EXPECT_EQ(read_for_edit(file), "");
    fs::create_symlink(file, file); // not even root can open a loop
    EXPECT_THROW(read_for_edit(file), std::runtime_error);
    fs::remove(file);
    spill(file, "local all all peer\n");
    EXPECT_EQ(read_for_edit(file), "local all all peer\n");
}

// The listing has the descriptor that reads it, which is closed before the sizes are read.
TEST_F(Files, ATreeHasASizeAlthoughAFileVanishes) {
    EXPECT_NO_THROW(tree_bytes("/proc/self/fd"));
    EXPECT_THROW(tree_bytes(root_ + "/missing"), std::runtime_error);
}

} // namespace

} // namespace pg_ha::os
