/* Slows every positioned read of a process by 5 ms. Further faults last while a file exists, which
 * the variable of that fault names. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_on(const char *fault) {
    const char *file = getenv(fault);
    return file && access(file, F_OK) == 0;
}

static int is_thread(const char *prefix) {
    char name[16];
    return prctl(PR_GET_NAME, name) == 0 && strncmp(name, prefix, strlen(prefix)) == 0;
}

ssize_t pread64(int file, void *buffer, size_t count, off64_t offset) {
    /* A merge reads while it holds the engine's lock. If it hung, all commits would stop too, but
     * only in the runs in which a merge happens to begin or end during the fault. */
    do {
        usleep(5000);
    } while (is_on("READS_HANG") && !is_thread("merge-"));
    /* A node ends if the threads of its storage engine cannot read, so those are spared. */
    if (is_on("READS_FAIL") && is_thread("reader")) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pread64, file, buffer, count, offset);
}

int fdatasync(int file) {
    while (is_on("SYNCS_HANG")) {
        usleep(5000);
    }
    if (is_on("SYNCS_ARE_SLOW")) {
        sleep(3);
    }
    return syscall(SYS_fdatasync, file);
}
