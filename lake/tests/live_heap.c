/* Preloaded by test_memory.py. Each connection to LIVE_HEAP_SOCKET receives the bytes that are allocated and not freed,
 * and the bytes that glibc holds in total. Unlike an allocator in Rust, this also counts those of Zstandard and AWS-LC. */
#include <malloc.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static int listener;

static void *serve(void *unused) {
    for (;;) {
        int test = accept(listener, NULL, NULL);
        struct mallinfo2 heap = mallinfo2();
        dprintf(test, "%zu %zu", heap.uordblks + heap.hblkhd, heap.arena + heap.hblkhd);
        close(test);
    }
    return unused;
}

__attribute__((constructor)) static void start(void) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    pthread_t thread;
    snprintf(address.sun_path, sizeof address.sun_path, "%s", getenv("LIVE_HEAP_SOCKET"));
    listener = socket(AF_UNIX, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 1) || pthread_create(&thread, NULL, serve, NULL)) {
        abort();
    }
}
