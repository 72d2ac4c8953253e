// The least that any broker must spend: a server for `client.c` with one thread, which stores nothing and checks no request.
//
//   floor PORT FILE BATCH_BYTES
//
// It acknowledges each Produce request at once. It answers each Fetch request from FILE, which it creates and maps: it computes a
// checksum of each batch, and sends the batches without the frame headers between them. The checksum is a stand-in of CRC-32C's speed.
#include "wire.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/uio.h>

enum { FILE_BYTES = 256 * MIB, FRAME_HEADER = 72, BATCHES_MAX = 1023 };

static uint8_t *map;
static long batch_bytes, batch_count;
static volatile uint64_t checksum;

static void create_log(const char *path) {
    long frame_bytes = FRAME_HEADER + batch_bytes;
    int file = open(path, O_RDWR | O_CREAT | O_EXCL, 0600);
    if (file < 0 || unlink(path)) fail("cannot create the file", errno);
    uint8_t *frame = calloc(1, frame_bytes);
    put(frame + FRAME_HEADER + BATCH_LENGTH, batch_bytes - BATCH_PREFIX, 4);
    for (; (batch_count + 1) * frame_bytes <= FILE_BYTES; batch_count++) {
        put(frame + FRAME_HEADER, batch_count, 8);
        if (write(file, frame, frame_bytes) != frame_bytes) fail("cannot write the file", errno);
    }
    if (fsync(file) || (map = mmap(NULL, FILE_BYTES, PROT_READ, MAP_SHARED, file, 0)) == MAP_FAILED) fail("cannot map the file", errno);
}

// Three independent streams, as fast implementations have.
static void verify(const uint8_t *batch) {
    uint64_t sums[3] = {0}, words[3];
    for (const uint8_t *at = batch; at + sizeof words <= batch + batch_bytes; at += sizeof words) {
        memcpy(words, at, sizeof words);
        for (int stream = 0; stream < 3; stream++) sums[stream] = CRC_WORD(sums[stream], words[stream]);
    }
    checksum = sums[0] ^ sums[1] ^ sums[2];
}

// Returns whether the response was sent. The client's topic is called "floor", and all other fields of a response may be zero.
static int respond(int socket, const uint8_t *request, long length) {
    enum { TOPIC = 4 + 4 + 4 + 2 + 5 + 4, PRODUCED = TOPIC + 22 + 4, FETCHED = TOPIC + 4 + 30 };
    uint8_t head[FETCHED] = {0};
    if (get(request + 4, 2) == PRODUCE) {
        put(head, PRODUCED - 4, 4);
        return write(socket, head, PRODUCED) == PRODUCED;
    }
    struct iovec slices[1 + BATCHES_MAX] = {{head, FETCHED}};
    long count = 0;
    for (long offset = get(request + length - 12, 8); offset < batch_count && count < BATCHES_MAX && (count + 1) * batch_bytes <= MIB; offset++) {
        uint8_t *batch = map + offset * (FRAME_HEADER + batch_bytes) + FRAME_HEADER;
        verify(batch);
        slices[++count] = (struct iovec){batch, batch_bytes};
    }
    put(head, FETCHED - 4 + count * batch_bytes, 4);
    put(head + TOPIC + 4 + 6, batch_count, 8);
    put(head + FETCHED - 4, count * batch_bytes, 4);
    return writev(socket, slices, 1 + count) == FETCHED + count * batch_bytes;
}

int main(int argc, char **argv) {
    if (argc != 4) fail("usage: see the top of floor.c", argc);
    if ((batch_bytes = atol(argv[3])) >= BATCH_HEADER) create_log(argv[2]);
    int epoll = epoll_create1(0), listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = loopback(atoi(argv[1]));
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 4096)) fail("cannot listen", errno);
    watch(epoll, listener, listener);
    for (struct epoll_event events[EVENTS_MAX];;) {
        for (int ready = epoll_wait(epoll, events, EVENTS_MAX, -1); ready-- > 0;) {
            int socket = events[ready].data.u64;
            if (socket == listener) {
                socket = accept(listener, NULL, NULL);
                watch(epoll, socket, socket);
                continue;
            }
            // The rows with a floor have one small request in flight on each connection.
            uint8_t request[4096];
            long length = read(socket, request, sizeof request);
            if (length < 16 || !respond(socket, request, length)) close(socket);
        }
    }
}
