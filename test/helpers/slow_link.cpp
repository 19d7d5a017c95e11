// SPDX-License-Identifier: PostgreSQL
//
// slow_link DEVICE FILE: makes a network device (TUN) that gives back each packet as many milliseconds later as the first number in
// FILE says, and loses as many of a hundred as the second.  Not every kernel has netem for that.  What is lost here TCP has to send
// again, after a time that it doubles each time, as on any bad link.  t/lib/clusters/PgHaNetwork.pm routes packets into it.
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <deque>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <vector>

static long now_us() {
    timespec now{};
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

struct Way {
    double delay_ms = 0, lost = 0;
};

static Way way_by(const char *file) {
    static Way found;
    static long looked = -1000000;
    if (now_us() - looked < 50000)
        return found;
    looked = now_us();
    if (std::FILE *const in = std::fopen(file, "r")) {
        if (std::fscanf(in, "%lf %lf", &found.delay_ms, &found.lost) != 2)
            found = {};
        std::fclose(in);
    }
    return found;
}

struct Packet {
    long due;
    std::vector<char> bytes;
};

int main(int argc, char **argv) {
    if (argc != 3)
        return 2;
    const int device = open("/dev/net/tun", O_RDWR | O_CLOEXEC);
    ifreq request{};
    std::strncpy(request.ifr_name, argv[1], IFNAMSIZ - 1);
    request.ifr_flags = IFF_TUN | IFF_NO_PI;
    if (device < 0 || ioctl(device, TUNSETIFF, &request) < 0) {
        std::perror("slow_link");
        return 1;
    }
    std::deque<Packet> packets;
    char buffer[65536];
    for (;;) {
        pollfd ready{device, POLLIN, 0};
        const long left = packets.empty() ? 1000000 : packets.front().due - now_us();
        const timespec wait{left > 0 ? left / 1000000 : 0, left > 0 ? left % 1000000 * 1000 : 0};
        if (ppoll(&ready, 1, &wait, nullptr) > 0) {
            const ssize_t size = read(device, buffer, sizeof(buffer));
            const Way way = way_by(argv[2]);
            if (size > 0 && std::rand() % 100 >= way.lost)
                packets.push_back({now_us() + static_cast<long>(1000 * way.delay_ms), {buffer, buffer + size}});
        }
        for (; !packets.empty() && packets.front().due <= now_us(); packets.pop_front())
            if (write(device, packets.front().bytes.data(), packets.front().bytes.size()) < 0)
                std::perror("slow_link"); // as a wire: the packet is lost
    }
}
