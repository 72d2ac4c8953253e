// A Kafka client that costs almost nothing, so that the broker's own cost shows. `system.py` runs it.
//
//   client TOPIC NAME=VALUE... PORT:PARTITION,PARTITION...
//
// The last arguments list the partitions that each broker leads. It prints "measuring" after the warm-up, and a line of JSON at
// the end. It fails on any error code, and if a reader misses an offset.
//
// SIGTERM ends a run early. The client then waits for every request that was already due, so that a stall at the end is measured too.
#include "wire.h"

#include <signal.h>
#include <sys/prctl.h>

// The arguments. Each producer has a connection to each broker. Reader N long-polls partition N.
static double seconds, warm_up, producers, readers;
static double width = 1;    // partitions in a request, at most
static double window = 1;   // requests in flight on a connection
static double rate;         // requests per second of all producers; 0 sends as fast as responses arrive
static double records = 1;  // in a batch
static double size = 100;   // of a record's value
static double fill;         // if set, the run ends when this many bytes of values are acknowledged
static double keyed;        // if set, each record has a key of 8 bytes
static double from;         // the offset at which readers start
static double once;         // if set, a replay ends when each reader has reached the high watermark
static const char *topic;
// `trace=FILE` receives two doubles for each measured latency: when it began and ended, in seconds of the monotonic clock.
static FILE *trace;

enum { WINDOW_MAX = 64, BROKERS_MAX = 8, PARTITIONS_MAX = 4096, SAMPLES_MAX = 1 << 24 };

typedef struct {
    int port, count, partitions[PARTITIONS_MAX];
} Broker;

typedef struct {
    int socket, is_reader;
    const Broker *broker;
    int next;  // the position of the next partition in the broker's list
    int64_t offset;
    // When the requests in flight were due.
    double sent[WINDOW_MAX];
    long sent_count, response_count;
    uint8_t *received;
    int length, capacity;
} Connection;

typedef struct {
    float *micros;
    long count;
} Samples;

static double measured_from;
static long acknowledged, delivered, replayed_bytes, in_flight, finished_readers;
static volatile sig_atomic_t is_stopping;
static Samples write_latency, read_latency;

// With readers, the latency that counts is that of the delivery.
static Samples *measured_latency(void) {
    return readers ? &read_latency : &write_latency;
}

static void add_sample(Samples *samples, double due, double time) {
    if (samples->count < SAMPLES_MAX) samples->micros[samples->count++] = (time - due) * 1e6;
    if (trace && samples == measured_latency()) fwrite((double[]){due, time}, sizeof(double), 2, trace);
}

static int is_filled(void) {
    return fill && acknowledged * size >= fill;
}

static void stop(int signal) {
    is_stopping = signal;
}

static int compare(const void *a, const void *b) {
    return (*(const float *)a > *(const float *)b) - (*(const float *)a < *(const float *)b);
}

static uint8_t *put_varint(uint8_t *at, long value) {
    for (value *= 2; value > 127; value >>= 7) *at++ = value | 128;
    *at++ = value;
    return at;
}

static uint32_t checksum(const uint8_t *at, const uint8_t *end) {
    uint32_t crc = ~0u;
    for (uint64_t word; at + sizeof word <= end; at += sizeof word) {
        memcpy(&word, at, sizeof word);
        crc = CRC_WORD(crc, word);
    }
    for (; at < end; at++) crc = CRC_BYTE(crc, *at);
    return ~crc;
}

// Builds a batch without a producer id. Its last value ends with the time at which it was due.
static int build_batch(uint8_t *batch, double due) {
    int64_t millis = time(NULL) * 1000L;
    uint8_t *at = put(batch, 0, 8) + 4;      // base offset, length
    at = put(put(at, -1, 4), 2, 1) + 4;      // leader epoch, magic, checksum
    at = put(put(at, 0, 2), records - 1, 4); // attributes, last offset delta
    at = put(put(at, millis, 8), millis, 8);
    at = put(put(put(at, -1, 8), -1, 2), -1, 4);  // producer id, epoch, sequence
    at = put(at, records, 4);
    for (int record = 0; record < records; record++) {
        uint8_t head[32] = {0, 0};                    // attributes, timestamp delta
        uint8_t *end = put_varint(head + 2, record);  // offset delta
        end = keyed ? put(put_varint(end, 8), random(), 8) : put(end, 1, 1);
        end = put_varint(end, size);
        at = mempcpy(put_varint(at, end - head + size + 1), head, end - head);
        at = put((uint8_t *)memset(at, 'x', size) + (long)size, 0, 1);  // value, no headers
    }
    memcpy(at - 1 - sizeof due, &due, sizeof due);
    put(batch + BATCH_CRC, checksum(batch + BATCH_CRC + 4, at), 4);
    put(batch + BATCH_LENGTH, at - batch - BATCH_PREFIX, 4);
    return at - batch;
}

static uint8_t *put_header(uint8_t *frame, int api, int version) {
    return put_string(put(put(put(frame + 4, api, 2), version, 2), 1, 4), "light");
}

static void send_frame(const Connection *connection, uint8_t *frame, const uint8_t *end) {
    put(frame, end - frame - 4, 4);
    // A signal can interrupt a large write.
    for (long sent; frame < end; frame += sent) {
        if ((sent = write(connection->socket, frame, end - frame)) < 0) fail("cannot send a request", errno);
    }
}

static int request_width(const Connection *connection) {
    return width < connection->broker->count ? width : connection->broker->count;
}

static void produce(Connection *connection, double due) {
    static uint8_t frame[4 * MIB], batch[MIB];
    int length = build_batch(batch, due);
    uint8_t *at = put(put(put(put_header(frame, PRODUCE, 3), -1, 2), -1, 2), 30000, 4);  // no transaction, acks=all, timeout
    at = put(put_string(put(at, 1, 4), topic), request_width(connection), 4);
    for (int item = 0; item < request_width(connection); item++) {
        at = put(put(at, connection->broker->partitions[connection->next], 4), length, 4);
        at = mempcpy(at, batch, length);
        connection->next = (connection->next + 1) % connection->broker->count;
    }
    connection->sent[connection->sent_count++ % WINDOW_MAX] = due;
    in_flight++;
    send_frame(connection, frame, at);
}

static void fetch(const Connection *connection) {
    uint8_t frame[512];
    uint8_t *at = put(put(put_header(frame, FETCH, 4), -1, 4), 500, 4);  // no replica, longest wait
    at = put(put(put(at, 1, 4), MIB, 4), 0, 1);                          // least and most bytes, isolation level
    at = put(put_string(put(at, 1, 4), topic), 1, 4);
    at = put(at, connection->broker->partitions[connection->next], 4);
    send_frame(connection, frame, put(put(at, connection->offset, 8), MIB, 4));
}

// `result` is that of the first partition: index, error code, offset and append time.
static void produced(Connection *connection, const uint8_t *result, double time) {
    for (int item = 0; item < request_width(connection); item++, result += 22) {
        if (get(result + 4, 2)) fail("Produce returned an error", get(result + 4, 2));
    }
    double due = connection->sent[connection->response_count++ % WINDOW_MAX];
    in_flight--;
    if (time < measured_from) return;
    acknowledged += request_width(connection) * records;
    add_sample(&write_latency, due, time);
}

// `result` has the index, error code, high watermark, last stable offset, aborted transactions and records.
// Returns whether the reader continues.
static int fetched(Connection *connection, const uint8_t *result, double time) {
    if (get(result + 4, 2)) fail("Fetch returned an error", get(result + 4, 2));
    const uint8_t *batch = result + 30, *end = batch + get(result + 26, 4);
    // Kafka may cut the last batch.
    for (long length; batch + BATCH_PREFIX <= end; batch += length) {
        length = BATCH_PREFIX + get(batch + BATCH_LENGTH, 4);
        if (batch + length > end) break;
        if (get(batch, 8) != connection->offset) fail("a reader missed an offset", connection->offset);
        connection->offset += get(batch + BATCH_LAST_DELTA, 4) + 1;
        if (time < measured_from) continue;
        if (!producers) {
            replayed_bytes += length;
            continue;
        }
        double due;
        memcpy(&due, batch + length - 1 - sizeof due, sizeof due);
        add_sample(&read_latency, due, time);
        delivered++;
    }
    if (producers || connection->offset < get(result + 6, 8)) return 1;
    // Without producers, the readers replay the topic once, or again and again.
    connection->offset = from;
    return !once;
}

static void receive(Connection *connection) {
    long count = read(connection->socket, connection->received + connection->length, connection->capacity - connection->length);
    if (count <= 0) fail("the broker closed a connection", errno);
    connection->length += count;
    double time = now();
    const uint8_t *frame = connection->received, *end = frame + connection->length;
    for (; end - frame >= 4 && end - frame >= 4 + get(frame, 4); frame += 4 + get(frame, 4)) {
        // The length, the correlation id, one topic with its name, and the number of its partitions.
        const uint8_t *result = frame + 4 + 4 + 4 + 2 + strlen(topic) + 4;
        if (connection->is_reader) {
            if (fetched(connection, result + 4, time)) fetch(connection);  // after the throttle time
            else finished_readers++;
        } else {
            produced(connection, result, time);
            if (!rate && !is_stopping && !is_filled()) produce(connection, time);
        }
    }
    connection->length = end - frame;
    if (frame != connection->received) memmove(connection->received, frame, connection->length);
}

// Returns the number of brokers.
static int parse(char **argument, Broker *brokers) {
    const char *names[] = {"seconds=", "warm_up=", "producers=", "readers=", "width=", "window=", "rate=", "records=", "size=", "fill=",
                           "keyed=", "from=", "once="};
    double *values[] = {&seconds, &warm_up, &producers, &readers, &width, &window, &rate, &records, &size, &fill, &keyed, &from, &once};
    int count = 0;
    for (; *argument; argument++) {
        for (size_t at = 0; at < sizeof names / sizeof *names; at++) {
            if (!strncmp(*argument, names[at], strlen(names[at]))) *values[at] = atof(*argument + strlen(names[at]));
        }
        if (!strncmp(*argument, "trace=", 6) && !(trace = fopen(*argument + 6, "w"))) fail("cannot create the trace", errno);
        if (strchr(*argument, '=') || !strchr(*argument, ':') || count == BROKERS_MAX) continue;
        Broker *broker = &brokers[count++];
        char *rest = *argument;
        broker->port = strtol(rest, &rest, 10);
        while (*rest && broker->count < PARTITIONS_MAX) broker->partitions[broker->count++] = strtol(rest + 1, &rest, 10);
    }
    return count;
}

int main(int argc, char **argv) {
    static Broker brokers[BROKERS_MAX];
    int broker_count = argc > 2 ? parse(argv + 2, brokers) : 0;
    if (!broker_count || window > WINDOW_MAX) fail("usage: see the top of client.c", argc);
    topic = argv[1];
    signal(SIGTERM, stop);
    // A request is sent when it is due, not up to 50 µs later.
    prctl(PR_SET_TIMERSLACK, 1000);
    write_latency.micros = calloc(SAMPLES_MAX, sizeof(float));
    read_latency.micros = calloc(SAMPLES_MAX, sizeof(float));

    int epoll = epoll_create1(0), writers = producers * broker_count, count = writers + readers;
    Connection *connections = calloc(count, sizeof *connections);
    for (int number = 0; number < count; number++) {
        Connection *connection = &connections[number];
        connection->is_reader = number >= writers;
        int own = connection->is_reader ? number - writers : number;
        connection->broker = &brokers[own % broker_count];
        connection->next = own / broker_count * (connection->is_reader ? 1 : (int)width) % connection->broker->count;
        connection->offset = from;
        connection->received = malloc(connection->capacity = connection->is_reader ? 2 * MIB : MIB / 8);
        connection->socket = socket(AF_INET, SOCK_STREAM, 0);
        struct sockaddr_in address = loopback(connection->broker->port);
        if (connect(connection->socket, (void *)&address, sizeof address)) fail("cannot connect", errno);
        watch(epoll, connection->socket, number);
        // Kafka's backlog takes 50 connections.
        if (number % 40 == 39) usleep(10000);
    }

    double start = now();
    measured_from = start + warm_up;
    for (Connection *connection = connections; connection < connections + count; connection++) {
        if (connection->is_reader) fetch(connection);
        for (int sent = 0; sent < window && !connection->is_reader && !rate; sent++) produce(connection, now());
    }
    long scheduled = 0;
    int is_measuring = 0;
    double scheduled_until = start;
    for (double time; (time = now()) < measured_from + seconds && !is_filled();) {
        if (time >= measured_from && !is_measuring++) puts("measuring"), fflush(stdout);
        // Latency counts from the time at which a request was due, so a stalled broker cannot hide behind a waiting client.
        if (!is_stopping) scheduled_until = time;
        for (; rate && start + scheduled / rate <= scheduled_until; scheduled++) {
            Connection *connection = &connections[scheduled % writers];
            if (connection->sent_count - connection->response_count == WINDOW_MAX) break;
            produce(connection, start + scheduled / rate);
        }
        int is_drained = !in_flight && (!readers || delivered * records >= acknowledged);
        if ((is_stopping && is_drained) || (once && finished_readers == readers)) break;
        // A request that is overdue waits for a response.
        double pause = rate ? start + scheduled / rate - time : 0;
        struct epoll_event events[EVENTS_MAX];
        struct timespec wait = {0, (pause > 0 && pause < 0.05 ? pause : 0.05) * 1e9};
        int ready = epoll_pwait2(epoll, events, EVENTS_MAX, &wait, NULL);
        if (ready < 0 && errno != EINTR) fail("epoll_pwait2 needs Linux 5.11", errno);
        for (int event = 0; event < ready; event++) receive(&connections[events[event].data.u64]);
    }

    double elapsed = now() - measured_from;
    if (trace && fclose(trace)) fail("cannot write the trace", errno);
    Samples *latency = measured_latency();
    qsort(latency->micros, latency->count, sizeof(float), compare);
    printf("{\"acknowledged\": %ld, \"delivered\": %ld, \"replayed_bytes\": %ld, \"p50\": %.0f, \"p99\": %.0f, \"seconds\": %f}\n", acknowledged,
           delivered, replayed_bytes, latency->micros[latency->count / 2], latency->micros[latency->count * 99 / 100], elapsed);
}
