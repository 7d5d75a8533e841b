// For LD_PRELOAD: kills the process before its change of a file or a folder with the number KILL_AT_WRITE, counted from 1.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static void count(void) {
    static atomic_long changes;
    if (++changes == atol(getenv("KILL_AT_WRITE"))) {
        raise(SIGKILL);
    }
}

static int is_file(int fd) {
    struct stat status;
    return fd > STDERR_FILENO && fstat(fd, &status) == 0 && S_ISREG(status.st_mode);
}

// A new segment of the log is filled with zeros in over a hundred writes. Only the first of them counts.
static int is_no_filling(const char *bytes, size_t length, off64_t at) {
    return at == 0 || length < 4096 || bytes[0] != 0 || memcmp(bytes, bytes + 1, length - 1) != 0;
}

#define COUNTED(result, name, parameters, arguments, is_change)          \
    result name parameters {                                             \
        if (is_change) {                                                 \
            count();                                                     \
        }                                                                \
        return ((result(*) parameters)dlsym(RTLD_NEXT, #name))arguments; \
    }

COUNTED(ssize_t, write, (int fd, const void *bytes, size_t length), (fd, bytes, length), is_file(fd))
COUNTED(ssize_t, writev, (int fd, const struct iovec *parts, int length), (fd, parts, length), is_file(fd))
COUNTED(ssize_t, pwrite64, (int fd, const void *bytes, size_t length, off64_t at), (fd, bytes, length, at), is_no_filling(bytes, length, at))
COUNTED(int, ftruncate64, (int fd, off64_t length), (fd, length), 1)
COUNTED(int, rename, (const char *from, const char *to), (from, to), 1)
COUNTED(int, mkdir, (const char *path, mode_t mode), (path, mode), access(path, F_OK) != 0)
COUNTED(int, unlink, (const char *path), (path), access(path, F_OK) == 0)
COUNTED(int, unlinkat, (int folder, const char *path, int flags), (folder, path, flags), 1)
