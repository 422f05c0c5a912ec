/* Slows every positioned read of a process by 5 ms. While the file that DISK_STALLED names exists,
 * no such read ends. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pread64(int file, void *buffer, size_t count, off64_t offset) {
    const char *stalled = getenv("DISK_STALLED");
    do {
        usleep(5000);
    } while (stalled && access(stalled, F_OK) == 0);
    return syscall(SYS_pread64, file, buffer, count, offset);
}
