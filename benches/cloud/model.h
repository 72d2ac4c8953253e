// What the models and the floor share: errors, the clock, and precise waits.
#pragma once
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { MIB = 1 << 20 };

static inline _Noreturn void die(const char *what) {
    fprintf(stderr, "%s: %s: %s\n", program_invocation_short_name, what, strerror(errno));
    exit(1);
}

static inline _Noreturn void usage(const char *arguments) {
    fprintf(stderr, "usage: %s\n", arguments);
    exit(2);
}

static inline void announce(const char *line) {
    puts(line);
    fflush(stdout);
}

static inline double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

// Waits for input, until `deadline` at the latest. The kernel adds no timer slack for a process with real-time priority.
static inline void poll_until(struct pollfd *inputs, int count, double deadline) {
    long nanoseconds = (deadline - now()) * 1e9;
    if (nanoseconds < 0) nanoseconds = 0;
    ppoll(inputs, count, &(struct timespec){nanoseconds / 1000000000, nanoseconds % 1000000000}, NULL);
}
