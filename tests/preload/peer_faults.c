/* Preloaded into a volume server. It counts as steps the sends of the gRPC server and client, and the flushes of a .dat. Once
 * the file PEER_FAULT contains "k N", the server is killed at the Nth step from then on; "s N" stops it there; "g N" flips a bit
 * in each of the next N long sends. The file is removed when the fault has happened. */
#include <dlfcn.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define LONG_SEND_BYTES 8192u
#define NEXT(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

/* Returns whether to garble. */
static bool step(size_t bytes)
{
    static atomic_long steps;
    const char *path = getenv("PEER_FAULT");
    FILE *f = path != NULL ? fopen(path, "re") : NULL;
    char order[16];

    if (f == NULL)
        return false;
    bool ordered = fgets(order, sizeof order, f) != NULL;
    fclose(f);
    if (!ordered || (order[0] == 'g' && bytes < LONG_SEND_BYTES))
        return false;
    if (++steps >= strtol(order + 1, NULL, 10) && unlink(path) == 0) {
        steps = 0;
        if (order[0] != 'g')
            raise(order[0] == 'k' ? SIGKILL : SIGSTOP);
    }
    return order[0] == 'g';
}

ssize_t send(int fd, const void *p, size_t n, int flags)
{
    char thread[16] = "", garbled[LONG_SEND_BYTES];

    prctl(PR_GET_NAME, thread);
    if ((strcmp(thread, "dfs-grpc") != 0 && strcmp(thread, "dfs-caller") != 0) || !step(n))
        return NEXT(send)(fd, p, n, flags);
    memcpy(garbled, p, sizeof garbled);
    garbled[sizeof garbled / 2] ^= 1;
    return NEXT(send)(fd, garbled, sizeof garbled, flags);
}

int fdatasync(int fd)
{
    char link[32], path[PATH_MAX] = "";

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, ".dat") != NULL)
        (void)step(0);
    return NEXT(fdatasync)(fd);
}
