// Creates a network namespace in which 127.0.0.1 has a round-trip time, without netem. Programs run in it unchanged, with real TCP.
//
//   delayed_loopback ROUND_TRIP_MS
//
// It prints "ready" when other processes can join its namespace, and exits when its input ends. It needs root and iproute2.
#include "model.h"

#include <linux/if_tun.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>

// Outgoing TCP packets take the tunnel, and only those that return from it are delivered. All these settings belong to the namespace.
static const char ROUTES[] =
    "set -e\n"
    "ip link set lo up\n"
    "ip link set delay mtu 65000 txqueuelen 10000 up\n"
    "cd /proc/sys/net/ipv4/conf\n"
    "for device in all delay; do\n"
    "    echo 1 >$device/route_localnet\n"
    "    echo 1 >$device/accept_local\n"
    "    echo 0 >$device/rp_filter\n"
    "done\n"
    "ip route add 127.0.0.1 dev delay src 127.0.0.1 table 9\n"
    "ip rule add pref 9 iif lo ipproto tcp lookup 9\n"
    "ip rule add pref 10 lookup local\n"
    "ip rule del pref 0\n";

typedef struct Packet {
    struct Packet *next;
    double due;
    long size;
    char bytes[];
} Packet;

// The packets in flight, oldest first, and the link to which the next one is attached.
static Packet *oldest, **end = &oldest;

static void receive_packets(int tunnel, double delay) {
    static char buffer[128 << 10];
    long size;
    while ((size = read(tunnel, buffer, sizeof buffer)) > 0) {
        Packet *packet = malloc(sizeof *packet + size);
        if (!packet) die("cannot hold a packet");
        *packet = (Packet){NULL, now() + delay, size};
        memcpy(packet->bytes, buffer, size);
        *end = packet;
        end = &packet->next;
    }
}

static void deliver_due_packets(int tunnel) {
    while (oldest && oldest->due <= now()) {
        Packet *packet = oldest;
        if (write(tunnel, packet->bytes, packet->size) < 0) die("cannot deliver a packet");
        oldest = packet->next;
        if (!oldest) end = &oldest;
        free(packet);
    }
}

int main(int argc, char **argv) {
    if (argc != 2) usage("delayed_loopback ROUND_TRIP_MS");
    double one_way_seconds = atof(argv[1]) / 2000;
    if (unshare(CLONE_NEWNET)) die("cannot create a network namespace");
    int tunnel = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (tunnel < 0) die("cannot open /dev/net/tun");
    // With the checksum offloaded, nobody computes it, as on the loopback interface.
    struct ifreq device = {.ifr_name = "delay", .ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR};
    if (ioctl(tunnel, TUNSETIFF, &device) || ioctl(tunnel, TUNSETOFFLOAD, TUN_F_CSUM)) die("cannot create the tunnel");
    if (system(ROUTES)) die("cannot set the routes");
    announce("ready");
    for (;;) {
        receive_packets(tunnel, one_way_seconds);
        deliver_due_packets(tunnel);
        struct pollfd inputs[] = {{tunnel, POLLIN}, {STDIN_FILENO, POLLIN}};
        poll_until(inputs, 2, oldest ? oldest->due : now() + 1);
        if (inputs[1].revents) return 0;
    }
}
