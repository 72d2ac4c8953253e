// The least that a replicated, synced log must do under the load of `fleet`.
//
//   bare_log DIRECTORY RECORDS_PER_SECOND SECONDS
//
// Three processes each lead a third of the records, and follow the other two. Each has a network thread, and a disk thread that
// appends whatever has arrived to one file of zeros and syncs it. A record that two have synced goes to one of four consumer threads.
// The producer sends what is due once a millisecond. There are no partitions, checksums, fetch requests, segments or elections.
// It prints the ids of its four processes when the load begins.
#include "../../cloud/model.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/uio.h>

enum { NODES = 3, CONSUMERS = 4, GRACE_SECONDS = 30 };

// The value is that of `caudal bench`. The padding stands for the key and the framing.
struct record { uint64_t run, sequence, due_ns; char noise[26], letters[50], padding[20]; };
// Followed by `count` records. Between nodes, it also says how many of the receiver's records the sender has synced.
struct header { long count, synced; };

static long total;
// Sockets. The last index of the first two is 0 at the client and 1 at the node.
static int producers[NODES][2], consumers[CONSUMERS][NODES][2], peers[NODES][NODES];

static void connect_pair(int *one, int *other) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr *name = (struct sockaddr *)&address;
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, name, size) || listen(listener, 1) || getsockname(listener, name, &size)) die("cannot listen");

    *one = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(*one, name, size) || (*other = accept(listener, NULL, NULL)) < 0) die("cannot connect");
    setsockopt(*one, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    setsockopt(*other, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    close(listener);
}

static void send_message(int to, struct header header, struct record *records) {
    struct iovec parts[] = {{&header, sizeof header}, {records, header.count * sizeof *records}};
    if (writev(to, parts, 2) != (ssize_t)(parts[0].iov_len + parts[1].iov_len)) die("cannot send");
}

static struct header receive_message(int from, struct record *records) {
    struct header header;
    if (recv(from, &header, sizeof header, MSG_WAITALL) != sizeof header) die("cannot receive");
    ssize_t bytes = header.count * sizeof *records;
    if (bytes && recv(from, records, bytes, MSG_WAITALL) != bytes) die("cannot receive");
    return header;
}

// Room for all records of a run. Its pages are touched now, so that none faults under load.
static struct record *allocate_records(void) {
    struct record *records = malloc(total * sizeof *records);
    if (!records) die("cannot allocate");
    return memset(records, 1, total * sizeof *records);
}

static pthread_t start_thread(void *(*run)(void *), void *argument) {
    pthread_t thread;
    if ((errno = pthread_create(&thread, NULL, run, argument))) die("cannot start a thread");
    return thread;
}

// The state of a node. The lock guards the counts, which are by leader.
static struct counts { long of[NODES], all; } arrived, synced;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t has_arrived = PTHREAD_COND_INITIALIZER;
static struct record *log_records;
static int file, sync_ended;

static void *run_disk(void *unused) {
    for (;;) {
        pthread_mutex_lock(&lock);
        while (arrived.all == synced.all) pthread_cond_wait(&has_arrived, &lock);
        struct counts taken = arrived;
        pthread_mutex_unlock(&lock);

        ssize_t bytes = (taken.all - synced.all) * sizeof *log_records;
        if (pwrite(file, log_records + synced.all, bytes, synced.all * sizeof *log_records) != bytes || fdatasync(file)) die("cannot write");

        pthread_mutex_lock(&lock);
        synced = taken;
        pthread_mutex_unlock(&lock);
        eventfd_write(sync_ended, 1);
    }
    return unused;
}

static int create_log(const char *directory) {
    // Larger writes would get large pages in the cache, which each sync would write whole.
    static char zeros[16 * 1024];
    char path[4096];
    snprintf(path, sizeof path, "%s/journal.a", directory);
    int created = open(path, O_RDWR | O_CREAT | O_EXCL, 0600);
    for (size_t bytes = 0; bytes < total * sizeof(struct record); bytes += sizeof zeros) {
        if (write(created, zeros, sizeof zeros) != sizeof zeros) die("cannot create the log");
    }
    if (fsync(created)) die("cannot sync the log");
    return created;
}

static long median(const long of[NODES]) {
    long low = of[0] < of[1] ? of[0] : of[1];
    long high = of[0] + of[1] - low;
    return of[2] < low ? low : of[2] > high ? high : of[2];
}

static _Noreturn void run_node(int self) {
    struct record *led = allocate_records();
    log_records = allocate_records();
    sync_ended = eventfd(0, 0);
    start_thread(run_disk, NULL);
    send_message(producers[self][1], (struct header){0}, NULL);

    struct pollfd inputs[NODES + 1] = {[NODES] = {sync_ended, POLLIN, 0}};
    for (int node = 0; node < NODES; node++) inputs[node] = (struct pollfd){node == self ? producers[self][1] : peers[self][node], POLLIN, 0};
    // By node: how many of this node's records it has synced, and how many of its records this node has reported as synced.
    long matched[NODES] = {0}, reported[NODES] = {0};
    for (long delivered = 0; poll(inputs, NODES + 1, -1) > 0;) {
        // Take new records, and forward those of the producer.
        for (int from = 0; from < NODES; from++) {
            if (!inputs[from].revents) continue;
            struct record *records = log_records + arrived.all;
            struct header header = receive_message(inputs[from].fd, records);
            if (from != self) matched[from] = header.synced;
            if (from == self) memcpy(led + arrived.of[self], records, header.count * sizeof *records);
            for (int to = 0; from == self && to < NODES; to++) {
                if (to != self) send_message(peers[self][to], (struct header){header.count, reported[to]}, records);
            }
            pthread_mutex_lock(&lock);
            arrived.of[from] += header.count;
            arrived.all += header.count;
            pthread_mutex_unlock(&lock);
            if (header.count) pthread_cond_signal(&has_arrived);
        }

        // Tell the leaders what has been synced.
        if (inputs[NODES].revents) {
            eventfd_read(sync_ended, &(eventfd_t){0});
            pthread_mutex_lock(&lock);
            struct counts durable = synced;
            pthread_mutex_unlock(&lock);
            matched[self] = durable.of[self];
            for (int to = 0; to < NODES; to++) {
                if (to == self || durable.of[to] == reported[to]) continue;
                reported[to] = durable.of[to];
                send_message(peers[self][to], (struct header){0, reported[to]}, NULL);
            }
        }

        // Share the newly committed records among the consumers.
        for (int consumer = 0; consumer < CONSUMERS; consumer++) {
            long count = (median(matched) - delivered) / (CONSUMERS - consumer);
            if (count) send_message(consumers[consumer][self][1], (struct header){count, 0}, led + delivered);
            delivered += count;
        }
    }
    die("cannot poll");
}

static long consumed;

static void *run_consumer(void *sockets) {
    // Only its first pages are ever used.
    struct record *records = malloc(total * sizeof *records);
    struct pollfd inputs[NODES];
    for (int node = 0; node < NODES; node++) inputs[node] = (struct pollfd){((int(*)[2])sockets)[node][0], POLLIN, 0};
    while (poll(inputs, NODES, -1) > 0) {
        for (int node = 0; node < NODES; node++) {
            long count = inputs[node].revents ? receive_message(inputs[node].fd, records).count : 0;
            if (count && __atomic_add_fetch(&consumed, count, __ATOMIC_RELAXED) == total) exit(0);
        }
    }
    die("cannot poll");
}

static void produce(long rate) {
    struct record *records = malloc(total * sizeof *records);
    struct record model = {0};
    for (size_t at = 0; at < sizeof model.letters; at++) model.letters[at] = 'a' + at % 26;

    pthread_setname_np(pthread_self(), "pacer");
    double origin = now();
    for (long sent = 0; sent < total;) {
        long tick = (now() - origin) * 1000 + 1;
        poll_until(NULL, 0, origin + tick / 1000.0);
        long due = (now() - origin) * rate;
        for (int node = 0; node < NODES; node++) {
            long count = 0;
            for (long sequence = sent + node; sequence < due && sequence < total; sequence += NODES) {
                model.sequence = sequence;
                model.due_ns = sequence * 1e9 / rate;
                records[count++] = model;
            }
            if (count) send_message(producers[node][0], (struct header){count, 0}, records);
        }
        sent = due;
    }
}

int main(int argc, char **argv) {
    if (argc != 4) usage("bare_log DIRECTORY RECORDS_PER_SECOND SECONDS");
    total = atol(argv[2]) * atol(argv[3]);
    for (int node = 0; node < NODES; node++) {
        connect_pair(&producers[node][0], &producers[node][1]);
        for (int other = 0; other < node; other++) connect_pair(&peers[node][other], &peers[other][node]);
        for (int consumer = 0; consumer < CONSUMERS; consumer++) connect_pair(&consumers[consumer][node][0], &consumers[consumer][node][1]);
    }

    pid_t nodes[NODES];
    for (int node = 0; node < NODES; node++) {
        char directory[4000];
        snprintf(directory, sizeof directory, "%s/node-XXXXXX", argv[1]);
        if (!mkdtemp(directory)) die("cannot create a directory");
        file = create_log(directory);
        if ((nodes[node] = fork()) < 0) die("cannot start a node");
        if (nodes[node] == 0) {
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            run_node(node);
        }
    }

    // Sends block, so a node that fails or stalls would leave the others waiting.
    alarm(atol(argv[3]) + GRACE_SECONDS);
    for (int node = 0; node < NODES; node++) receive_message(producers[node][0], NULL);
    for (int consumer = 0; consumer < CONSUMERS; consumer++) start_thread(run_consumer, consumers[consumer]);
    printf("%d %d %d %d\n", getpid(), nodes[0], nodes[1], nodes[2]);
    fflush(stdout);
    produce(atol(argv[2]));
    pause();
}
