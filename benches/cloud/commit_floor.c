// What a volume allows a bare log that syncs every write.
//
//   commit_floor FILE new|reused buffered|direct SYNCERS CLIENTS WRITE_KIB SECONDS
//
// Each client keeps one write in flight, and pauses for up to 200 µs between writes. Each syncer takes all waiting writes, appends them,
// padded to a page, and syncs. Writes complete in order. A `new` file is only allocated, and a `reused` one has been written before.
// It prints a line of JSON, with the median latency in milliseconds.
#include "model.h"

#include <pthread.h>

enum { PAGE_BYTES = 4096, APPEND_BYTES_MAX = 8 * MIB, REUSED_BYTES = 16 * MIB, NEW_BYTES = 1024 * MIB, SAMPLES_MAX = 1 << 20 };

// Longer than the burst that an idle volume saves up.
static const double WARM_UP_SECONDS = 0.1;

static _Alignas(PAGE_BYTES) char bytes[APPEND_BYTES_MAX];
static int file;
static long file_bytes, write_bytes;

// The lock guards everything below.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t write_submitted = PTHREAD_COND_INITIALIZER, write_durable = PTHREAD_COND_INITIALIZER;
// Counts of writes: durable <= taken <= submitted.
static long submitted, taken, durable;
static long next_position, sample_count;
static double latencies[SAMPLES_MAX];

static void *run_client(void *unused) {
    for (;;) {
        double began = now();
        pthread_mutex_lock(&lock);
        long own = ++submitted;
        pthread_cond_signal(&write_submitted);
        while (durable < own) pthread_cond_wait(&write_durable, &lock);
        if (sample_count < SAMPLES_MAX) latencies[sample_count++] = now() - began;
        pthread_mutex_unlock(&lock);
        usleep(random() % 200);
    }
    return unused;
}

static void *run_syncer(void *unused) {
    pthread_mutex_lock(&lock);
    for (;;) {
        // Take the waiting writes, and their place in the file.
        while (taken == submitted) pthread_cond_wait(&write_submitted, &lock);
        long first = taken;
        long last = taken = submitted;
        long length = ((last - first) * write_bytes + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
        long position = next_position + length <= file_bytes ? next_position : 0;
        next_position = position + length;

        pthread_mutex_unlock(&lock);
        if (pwrite(file, bytes, length, position) != length || fdatasync(file)) die("cannot write the log");
        pthread_mutex_lock(&lock);

        // Acknowledge them after all earlier ones.
        while (durable < first) pthread_cond_wait(&write_durable, &lock);
        durable = last;
        pthread_cond_broadcast(&write_durable);
    }
    return unused;
}

static void create_log(const char *path, int is_reused, int is_direct) {
    file_bytes = is_reused ? REUSED_BYTES : NEW_BYTES;
    file = open(path, O_RDWR | O_CREAT | O_EXCL | (is_direct ? O_DIRECT : 0), 0600);
    if (file < 0 || unlink(path) || fallocate(file, 0, 0, file_bytes)) die("cannot create the log");
    for (long position = 0; is_reused && position < file_bytes; position += MIB) {
        if (write(file, bytes, MIB) != MIB) die("cannot fill the log");
    }
    if (fsync(file)) die("cannot sync the log");
    // The kernel would write a large cached folio whole.
    posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
}

static int compare(const void *a, const void *b) {
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

int main(int argc, char **argv) {
    if (argc != 8) usage("commit_floor FILE new|reused buffered|direct SYNCERS CLIENTS WRITE_KIB SECONDS");
    int syncers = atoi(argv[4]);
    int clients = atoi(argv[5]);
    write_bytes = atol(argv[6]) * 1024;
    double seconds = atof(argv[7]);
    if (clients * write_bytes > APPEND_BYTES_MAX) usage("CLIENTS times WRITE_KIB must be at most 8 MiB");
    memset(bytes, 'x', sizeof bytes);
    create_log(argv[1], !strcmp(argv[2], "reused"), !strcmp(argv[3], "direct"));

    for (int number = 0; number < syncers + clients; number++) {
        pthread_t thread;
        if ((errno = pthread_create(&thread, NULL, number < syncers ? run_syncer : run_client, NULL))) die("cannot start a thread");
    }
    usleep(WARM_UP_SECONDS * 1e6);
    pthread_mutex_lock(&lock);
    long durable_before = durable;
    double began = now();
    sample_count = 0;
    pthread_mutex_unlock(&lock);

    usleep(seconds * 1e6);
    pthread_mutex_lock(&lock);
    double megabytes_per_second = (durable - durable_before) * write_bytes / 1e6 / (now() - began);
    qsort(latencies, sample_count, sizeof *latencies, compare);
    printf("{\"MB/s\": %.2f, \"p50\": %.4f}\n", megabytes_per_second, latencies[sample_count / 2] * 1e3);
}
