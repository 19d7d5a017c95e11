// SPDX-License-Identifier: PostgreSQL
//
// A session can be larger than a packet, so the content travels as a file in memory.
#include "handover.hpp"

#include <array>
#include <cstring>
#include <sys/mman.h>
#include <sys/socket.h>

namespace pg_ha::router {

namespace {

using PassedDescriptors = std::array<int, 2>; // the content, and a socket

struct HandoverPacket {
    Handover::Kind kind{};
    alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(PassedDescriptors))> control{};
    iovec data{&kind, sizeof(kind)};
    msghdr header{nullptr, 0, &data, 1, control.data(), control.size(), 0};
};

} // namespace

Handover::Handover(Loop &io, int descriptor, Handlers handlers)
    : io_(io), channel_(io, descriptor), handlers_(std::move(handlers)) {
    wait();
}

bool Handover::send(Kind kind, std::string_view content, int socket) {
    const Fd file(memfd_create("handover", MFD_CLOEXEC));
    if (file.get() < 0 || !write_at(file.get(), content, 0))
        return false;
    const PassedDescriptors descriptors = {file.get(), socket};
    const std::size_t bytes = (socket < 0 ? 1 : 2) * sizeof(int);
    HandoverPacket packet{kind};
    auto *rights = reinterpret_cast<cmsghdr *>(packet.control.data());
    rights->cmsg_len = CMSG_LEN(bytes);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    std::memcpy(CMSG_DATA(rights), descriptors.data(), bytes);
    return sendmsg(channel_.native_handle(), &packet.header, MSG_DONTWAIT | MSG_NOSIGNAL) > 0;
}

void Handover::wait() {
    channel_.async_wait(boost::asio::posix::descriptor_base::wait_read,
                        io_.locked([this](const boost::system::error_code &error) {
                            if (!error)
                                receive();
                        }));
}

void Handover::receive() {
    HandoverPacket packet;
    const ssize_t size = recvmsg(channel_.native_handle(), &packet.header, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    // A peer that exits with unread messages causes one ECONNRESET. Its own last messages follow that.
    if (size < 0 && (errno == EAGAIN || errno == EINTR || errno == ECONNRESET))
        return wait();
    if (size <= 0)
        return std::exchange(handlers_.closed, nullptr)();
    wait();
    PassedDescriptors descriptors = {-1, -1};
    if (const cmsghdr *rights = CMSG_FIRSTHDR(&packet.header))
        std::memcpy(descriptors.data(), CMSG_DATA(rights), rights->cmsg_len - CMSG_LEN(0));
    const Fd file(descriptors[0]);
    Fd socket(descriptors[1]);
    if (const off_t bytes = lseek(file.get(), 0, SEEK_END); bytes >= 0 && lseek(file.get(), 0, SEEK_SET) == 0)
        handlers_.received(packet.kind, read_up_to(file.get(), static_cast<std::size_t>(bytes), "handover"), socket);
}

} // namespace pg_ha::router
