// Preloaded into a process: names that end in ".test" are looked up in the directory NAME_SERVER, and never on the network. The
// file of a name holds a delay in milliseconds and an address. Without the file, the lookup fails.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    const char *suffix = name ? strrchr(name, '.') : NULL;
    if (!suffix || strcmp(suffix, ".test") != 0)
        return real(name, service, hints, found);

    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", getenv("NAME_SERVER"), name);
    FILE *file = fopen(path, "r");
    if (!file)
        return EAI_AGAIN;
    unsigned delay_ms;
    char address[64];
    int fields = fscanf(file, "%u %63s", &delay_ms, address);
    fclose(file);
    if (fields != 2)
        return EAI_AGAIN;
    usleep(delay_ms * 1000);
    return real(address, service, hints, found);
}
