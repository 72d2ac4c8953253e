// What the light client builds on: big-endian fields, loopback sockets and the clock.
#pragma once
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>
#if defined(__x86_64__)
#include <nmmintrin.h>
#define CRC_BYTE _mm_crc32_u8
#define CRC_WORD _mm_crc32_u64
#else
#include <arm_acle.h>
#define CRC_BYTE __crc32cb
#define CRC_WORD __crc32cd
#endif

enum { PRODUCE = 0, FETCH = 1, MIB = 1 << 20, EVENTS_MAX = 512 };

// Positions in a record batch. The length counts the bytes after BATCH_PREFIX.
enum { BATCH_LENGTH = 8, BATCH_PREFIX = 12, BATCH_CRC = 17, BATCH_LAST_DELTA = 23, BATCH_HEADER = 61 };

static inline void fail(const char *what, long code) {
    fprintf(stderr, "%s (%ld)\n", what, code);
    exit(1);
}

static inline double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

// Writes an integer, and returns the position after it.
static inline uint8_t *put(uint8_t *at, int64_t value, int bytes) {
    while (bytes--) *at++ = value >> 8 * bytes;
    return at;
}

static inline uint8_t *put_string(uint8_t *at, const char *text) {
    return mempcpy(put(at, strlen(text), 2), text, strlen(text));
}

static inline int64_t get(const uint8_t *at, int bytes) {
    int64_t value = (int8_t)*at;
    while (--bytes) value = value * 256 + *++at;
    return value;
}

static inline struct sockaddr_in loopback(int port) {
    return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

// Adds a socket to an epoll instance, and disables Nagle's algorithm as Kafka's clients and brokers do.
static inline void watch(int epoll, int socket, uint64_t data) {
    setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (epoll_ctl(epoll, EPOLL_CTL_ADD, socket, &(struct epoll_event){EPOLLIN, {.u64 = data}})) fail("epoll_ctl", errno);
}
