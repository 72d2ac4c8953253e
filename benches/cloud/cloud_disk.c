// A cloud block volume in memory. It serves one file through FUSE, on which `volumes.py` puts a loop device and a real file system.
//
//   cloud_disk IMAGE VOLUME_GIB PREPARED_MIB
//
// Every read and write has a latency, and counts against limits of operations and bandwidth. Requests overlap, and start in the order
// of their arrival. Each line "LATENCY_US IOPS MB_PER_S" of the input sets the limits; with 0 IOPS, no request completes until the
// next line. The program prints "ready" when IMAGE is mounted, and exits when its input ends. Only written parts of the volume take
// memory, of which PREPARED_MIB are touched in advance.
#include "model.h"

#include <assert.h>
#include <linux/falloc.h>
#include <linux/fuse.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/uio.h>

enum { REQUEST_BYTES = MIB, CHUNK_BYTES = 64 << 10, PENDING_MAX = 4096 };

// An idle volume saves up this many seconds of its limits.
static const double BURST_SECONDS = 0.05;

typedef struct {
    double due;
    uint64_t id, position;
    uint32_t size;
    int is_write;
} Pending;

static int fuse, is_frozen;
static double latency, operations_per_second = 1e9, bytes_per_second = 1e12;

// A ring of the requests that await their response, oldest first.
static Pending pending[PENDING_MAX];
static unsigned pending_head, pending_tail;

// The memory of each chunk of the volume, or NULL if it reads as zeros. A free chunk begins with the address of the next one.
static char **chunks, *free_chunks, *unused_memory;
static uint64_t volume_bytes;

static double later(double a, double b) {
    return a > b ? a : b;
}

static char *allocate_chunk(void) {
    if (!free_chunks) {
        unused_memory += CHUNK_BYTES;
        return unused_memory - CHUNK_BYTES;
    }
    char *chunk = free_chunks;
    free_chunks = *(char **)chunk;
    return memset(chunk, 0, CHUNK_BYTES);
}

// The length of the part of a range that lies in its first chunk.
static uint64_t first_part(uint64_t position, uint64_t end) {
    uint64_t chunk_end = (position / CHUNK_BYTES + 1) * CHUNK_BYTES;
    return (end < chunk_end ? end : chunk_end) - position;
}

static void store(uint64_t position, uint64_t end, const char *bytes) {
    while (position < end) {
        uint64_t length = first_part(position, end);
        char **chunk = &chunks[position / CHUNK_BYTES];
        if (!*chunk) *chunk = allocate_chunk();
        memcpy(*chunk + position % CHUNK_BYTES, bytes, length);
        position += length;
        bytes += length;
    }
}

static void discard(uint64_t position, uint64_t end) {
    while (position < end) {
        uint64_t length = first_part(position, end);
        char **chunk = &chunks[position / CHUNK_BYTES];
        if (*chunk && length == CHUNK_BYTES) {
            *(char **)*chunk = free_chunks;
            free_chunks = *chunk;
            *chunk = NULL;
        } else if (*chunk) {
            memset(*chunk + position % CHUNK_BYTES, 0, length);
        }
        position += length;
    }
}

// The first slice is left free for the header.
static void send_slices(uint64_t id, int error, struct iovec *slices, int count) {
    struct fuse_out_header header = {.len = sizeof header, .error = -error, .unique = id};
    slices[0] = (struct iovec){&header, sizeof header};
    for (int slice = 1; slice < count; slice++) header.len += slices[slice].iov_len;
    // ENOENT means that the request was interrupted.
    if (writev(fuse, slices, count) < 0 && errno != ENOENT) die("cannot respond to the kernel");
}

static void respond(uint64_t id, int error, void *body, size_t size) {
    send_slices(id, error, (struct iovec[]){{0}, {body, size}}, 2);
}

static void complete(const Pending *request) {
    static char zeros[CHUNK_BYTES];
    if (request->is_write) {
        struct fuse_write_out written = {.size = request->size};
        return respond(request->id, 0, &written, sizeof written);
    }
    struct iovec slices[REQUEST_BYTES / CHUNK_BYTES + 2];
    int count = 1;
    uint64_t end = request->position + request->size;
    for (uint64_t position = request->position; position < end; position += first_part(position, end)) {
        char *chunk = chunks[position / CHUNK_BYTES];
        slices[count++] = (struct iovec){chunk ? chunk + position % CHUNK_BYTES : zeros, first_part(position, end)};
    }
    send_slices(request->id, 0, slices, count);
}

// The limits are two token buckets. Each is kept as the time until which its tokens are spent.
static void schedule(uint64_t id, uint64_t position, uint32_t size, int is_write) {
    static double operations_spent_until, bytes_spent_until;
    double time = now();
    operations_spent_until = later(operations_spent_until, time - BURST_SECONDS) + 1 / operations_per_second;
    bytes_spent_until = later(bytes_spent_until, time - BURST_SECONDS) + size / bytes_per_second;
    double start = later(time, later(operations_spent_until, bytes_spent_until));
    assert(pending_tail - pending_head < PENDING_MAX);
    pending[pending_tail++ % PENDING_MAX] = (Pending){start + latency, id, position, size, is_write};
}

static void handle(const struct fuse_in_header *request) {
    const void *body = request + 1;
    switch (request->opcode) {
    case FUSE_INIT: {
        struct fuse_init_out features = {
            .major = 7, .minor = 31, .flags = FUSE_ASYNC_READ | FUSE_ASYNC_DIO | FUSE_BIG_WRITES | FUSE_MAX_PAGES,
            .max_background = 1024, .congestion_threshold = 1024, .max_write = REQUEST_BYTES, .max_pages = REQUEST_BYTES / getpagesize(),
        };
        return respond(request->unique, 0, &features, sizeof features);
    }
    case FUSE_GETATTR: {
        struct fuse_attr_out file = {.attr_valid = 1 << 30, .attr = {.ino = 1, .size = volume_bytes, .mode = S_IFREG | 0600, .nlink = 1}};
        return respond(request->unique, 0, &file, sizeof file);
    }
    case FUSE_STATFS: {
        // The loop device takes its unit of discards from here.
        struct fuse_statfs_out statistics = {.st = {.bsize = 4096, .frsize = 4096}};
        return respond(request->unique, 0, &statistics, sizeof statistics);
    }
    case FUSE_OPEN:
        return respond(request->unique, 0, &(struct fuse_open_out){0}, sizeof(struct fuse_open_out));
    case FUSE_READ: {
        const struct fuse_read_in *range = body;
        assert(range->offset + range->size <= volume_bytes);
        return schedule(request->unique, range->offset, range->size, 0);
    }
    case FUSE_WRITE: {
        const struct fuse_write_in *range = body;
        assert(range->offset + range->size <= volume_bytes);
        store(range->offset, range->offset + range->size, (const char *)(range + 1));
        return schedule(request->unique, range->offset, range->size, 1);
    }
    case FUSE_FALLOCATE: {
        // The loop device turns a discard into a hole.
        const struct fuse_fallocate_in *range = body;
        assert(range->offset + range->length <= volume_bytes);
        if (range->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) discard(range->offset, range->offset + range->length);
        return respond(request->unique, 0, NULL, 0);
    }
    case FUSE_FORGET:
    case FUSE_INTERRUPT:
        return;
    default:
        return respond(request->unique, ENOSYS, NULL, 0);
    }
}

// Returns 0 at the end of the input.
static int read_limits(void) {
    double microseconds, iops, megabytes_per_second;
    if (scanf("%lf %lf %lf", &microseconds, &iops, &megabytes_per_second) != 3) return 0;
    is_frozen = iops == 0;
    if (!is_frozen) {
        latency = microseconds / 1e6;
        operations_per_second = iops;
        bytes_per_second = megabytes_per_second * 1e6;
    }
    announce("set");
    return 1;
}

// When the oldest request is to be completed. If there is none to complete, that is the time of the next check.
static double next_due(void) {
    return is_frozen || pending_head == pending_tail ? now() + 1 : pending[pending_head % PENDING_MAX].due;
}

static void serve(void) {
    static _Alignas(8) char request[REQUEST_BYTES + 4096];
    for (;;) {
        while (pending_head != pending_tail && !is_frozen && next_due() <= now()) complete(&pending[pending_head++ % PENDING_MAX]);
        struct pollfd inputs[] = {{fuse, POLLIN}, {STDIN_FILENO, POLLIN}};
        poll_until(inputs, 2, next_due());
        if (inputs[1].revents && !read_limits()) return;
        if (!inputs[0].revents) continue;
        if (read(fuse, request, sizeof request) > 0) handle((void *)request);
        else if (errno == ENODEV) return;
    }
}

// If this process is the last one in its mount namespace, its exit unmounts the file system above the image. That would wait forever
// for a response, unless the connection is closed first.
static void disconnect(void) {
    close(fuse);
}

int main(int argc, char **argv) {
    if (argc != 4) usage("cloud_disk IMAGE VOLUME_GIB PREPARED_MIB");
    volume_bytes = atol(argv[2]) << 30;
    chunks = calloc(volume_bytes / CHUNK_BYTES, sizeof *chunks);
    unused_memory = mmap(NULL, volume_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (!chunks || unused_memory == MAP_FAILED) die("cannot reserve memory");
    // Page faults during a run would add to the latency.
    madvise(unused_memory, volume_bytes, MADV_HUGEPAGE);
    for (long position = 0; position < atol(argv[3]) * MIB; position += 4096) ((volatile char *)unused_memory)[position] = 0;

    fuse = open("/dev/fuse", O_RDWR | O_NONBLOCK);
    if (fuse < 0) die("cannot open /dev/fuse");
    atexit(disconnect);
    char options[128];
    snprintf(options, sizeof options, "fd=%d,rootmode=100000,user_id=0,group_id=0,allow_other", fuse);
    if (mount("cloud_disk", argv[1], "fuse", 0, options)) die("cannot mount the image");
    announce("ready");
    serve();
}
