/* Shows a process a wall clock that is ahead by as many seconds as the file CLOCK_AHEAD says. Its monotonic clock stays as it is. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *shown) {
    int result = (int)syscall(SYS_clock_gettime, clock, shown);
    if (result == 0 && clock == CLOCK_REALTIME) {
        char text[32] = {0};
        const char *path = getenv("CLOCK_AHEAD");
        int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
        if (file >= 0) {
            if (read(file, text, sizeof text - 1) > 0) shown->tv_sec += atol(text);
            close(file);
        }
    }
    return result;
}
