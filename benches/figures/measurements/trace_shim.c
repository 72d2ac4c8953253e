// Preloaded into the brokers and the client of `trace`. It notes when a sample of the records passes through a socket or becomes
// durable in a journal, and when threads sync. The notes of all processes go into the file that TRACE_NOTES names.
//
// It recognizes the 100-byte values of `caudal bench`: a stamp, random bytes up to the middle, and then the alphabet.
#include "../../cloud/model.h"

#include <dlfcn.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/uio.h>

// One record in so many is traced. It is a prime, so that the sample covers all keys and all phases of the producer's timer.
enum { SAMPLE = 53 };
enum { VALUE_BYTES = 100, ALPHABET_AT = 50, WINDOW_BYTES = 16 * 1024 };
// Sequence numbers that follow each other in a journal differ by less than this. A journal file holds more records.
enum { DISORDER_MAX = 100000 };

// `trace_paths.py` reads these.
enum kind { SENT = 1, RECEIVED, DURABLE, SYNC_BEGAN, SYNC_ENDED, SCHEDULE_BEGAN };
struct stamp { uint64_t sequence, due_ns; };
struct note { double time; struct stamp stamp; uint32_t process, thread, kind, unused; };

// The first note's place holds the count.
static struct note *notes;
static uint64_t capacity;

#define REAL(name) ({ static typeof(&name) real; real ?: (real = dlsym(RTLD_NEXT, #name)); })

__attribute__((constructor)) static void map_notes(void) {
    int file = open(getenv("TRACE_NOTES") ?: "", O_RDWR);
    off_t bytes = lseek(file, 0, SEEK_END);
    notes = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (notes == MAP_FAILED) die("cannot map TRACE_NOTES");
    capacity = bytes / sizeof *notes;
    close(file);
}

static void note(enum kind kind, double time, struct stamp stamp) {
    static __thread uint32_t process, thread;
    if (!thread) process = getpid(), thread = gettid();
    uint64_t place = __atomic_add_fetch((uint64_t *)notes, 1, __ATOMIC_RELAXED);
    if (place < capacity) notes[place] = (struct note){time, stamp, process, thread, kind, 0};
}

// Finds the next value whose stamp and alphabet lie in the range. Returns the end of the alphabet, or NULL.
static const char *next_value(const char *from, const char *end, struct stamp *stamp) {
    static const char alphabet[26] = "abcdefghijklmnopqrstuvwxyz";
    const long z_at = ALPHABET_AT + sizeof alphabet - 1;
    for (long at = z_at; at < end - from; at++) {
        const char *z = memchr(from + at, 'z', end - from - at);
        if (!z) break;
        if (!memcmp(z - z_at + ALPHABET_AT, alphabet, sizeof alphabet)) {
            memcpy(stamp, z - z_at + 8, sizeof *stamp);
            return z + 1;
        }
        at = z - from;
    }
    return NULL;
}

// Notes the sampled records among the first `bytes` of these buffers, and returns `bytes`.
static ssize_t scan(enum kind kind, double time, const struct iovec *parts, ssize_t bytes) {
    for (ssize_t left = bytes; left >= VALUE_BYTES; left -= parts++->iov_len) {
        const char *at = parts->iov_base;
        const char *end = at + (parts->iov_len < (size_t)left ? parts->iov_len : (size_t)left);
        for (struct stamp stamp; (at = next_value(at, end, &stamp));) {
            if (stamp.sequence % SAMPLE == 0) note(kind, time, stamp);
        }
    }
    return bytes;
}

// A send has the time of its start, because the receiver may run before it returns.
#define SEND(call, parts) { double began = now(); return scan(SENT, began, parts, call); }
#define RECEIVE(call, parts) { ssize_t bytes = call; return scan(RECEIVED, now(), parts, bytes); }
#define ONE (&(struct iovec){(void *)buffer, size})

ssize_t send(int to, const void *buffer, size_t size, int flags) SEND(REAL(send)(to, buffer, size, flags), ONE)
ssize_t writev(int to, const struct iovec *parts, int count) SEND(REAL(writev)(to, parts, count), parts)
ssize_t sendmsg(int to, const struct msghdr *message, int flags) SEND(REAL(sendmsg)(to, message, flags), message->msg_iov)
ssize_t recv(int from, void *buffer, size_t size, int flags) RECEIVE(REAL(recv)(from, buffer, size, flags), ONE)
ssize_t readv(int from, const struct iovec *parts, int count) RECEIVE(REAL(readv)(from, parts, count), parts)

// A broker writes files with raw system calls, which cannot be intercepted. So the new part of a journal is read after its sync.
struct journal { off_t position; uint64_t newest; };

// Notes the new records in the next window of a journal. Returns whether there were any.
static int scan_window(int file, struct journal *journal, double time) {
    char window[WINDOW_BYTES];
    ssize_t bytes = pread(file, window, sizeof window, journal->position);
    const char *scanned = window;
    struct stamp stamp;
    for (const char *at; bytes > 0 && (at = next_value(scanned, window + bytes, &stamp)); scanned = at) {
        // Beyond the new part are records of the file's last turn, and the stamp of the first may be partly overwritten.
        if (stamp.sequence - journal->newest + DISORDER_MAX > 2 * DISORDER_MAX) break;
        if (stamp.sequence > journal->newest) journal->newest = stamp.sequence;
        if (stamp.sequence % SAMPLE == 0) note(DURABLE, time, stamp);
    }
    journal->position += scanned - window;
    return scanned > window;
}

static void scan_journal(int file, double time) {
    static struct journal journals[2];
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    const char *name = readlink(link, path, sizeof path - 1) > 0 ? strrchr(path, '/') : NULL;
    if (!name || (strcmp(name, "/journal.a") && strcmp(name, "/journal.b"))) return;

    // A changed access time would be more work for the next sync.
    fcntl(file, F_SETFL, fcntl(file, F_GETFL) | O_NOATIME);
    struct journal *journal = &journals[!strcmp(name, "/journal.b")];
    if (!scan_window(file, journal, time)) {
        // Nothing was appended, so the file may have begun its next turn.
        char start[WINDOW_BYTES];
        struct stamp first;
        ssize_t bytes = pread(file, start, sizeof start, 0);
        if (bytes <= 0 || !next_value(start, start + bytes, &first) || first.sequence <= journal->newest) return;
        *journal = (struct journal){0, first.sequence};
    }
    while (scan_window(file, journal, time)) continue;
}

int fdatasync(int file) {
    note(SYNC_BEGAN, now(), (struct stamp){0});
    int result = REAL(fdatasync)(file);
    double ended = now();
    note(SYNC_ENDED, ended, (struct stamp){0});
    if (result == 0) scan_journal(file, ended);
    return result;
}

// Due times count from the start of the client's pacer thread.
int pthread_setname_np(pthread_t thread, const char *name) {
    if (!strcmp(name, "pacer")) note(SCHEDULE_BEGAN, now(), (struct stamp){0});
    return REAL(pthread_setname_np)(thread, name);
}
