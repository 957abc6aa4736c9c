/* Preloaded into Valkey, this skips the syncs that appendfsync=always makes before a reply.
 *
 * -DEVERYSEC syncs at most once a second, like appendfsync=everysec.
 * -DON_REWRITE does not sync while a child process exists, like no-appendfsync-on-rewrite=yes.
 */
#define _GNU_SOURCE
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#if defined(EVERYSEC)
static bool skips_now(void) {
    static time_t synced_in;
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    bool is_same_second = now.tv_sec == synced_in;
    synced_in = now.tv_sec;
    return is_same_second;
}
#elif defined(ON_REWRITE)
extern int hasActiveChildProcess(void); /* the server exports it */

static bool skips_now(void) {
    return hasActiveChildProcess();
}
#endif

static bool is_append_only_file(int descriptor) {
    char link[64];
    char path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, ".incr.aof");
}

int fdatasync(int descriptor) {
    bool is_main_thread = syscall(SYS_gettid) == getpid();
    if (is_main_thread && is_append_only_file(descriptor) && skips_now()) {
        return 0;
    }
    return syscall(SYS_fdatasync, descriptor);
}
