/* Counts the content that the benchmark exchanges with each server, which shows whether a load uses the whole cluster.
 * A table belongs to one thread at a time. */
#ifndef DFS_BENCH_LOAD_SERVER_BYTES_H
#define DFS_BENCH_LOAD_SERVER_BYTES_H

#include "net/addr.h"

enum transfer { TRANSFER_WRITE, TRANSFER_READ, TRANSFERS };

struct server_row {
    char host[ADDR_HOST_MAX + 1];
    uint16_t port;
    uint64_t bytes[TRANSFERS];
};

/* Zeroed, it is empty. */
struct server_bytes {
    struct server_row *rows; /* sorted by host and port */
    uint32_t count, cap;
    uint64_t total_bytes[TRANSFERS];
};

/* Without memory for another server, its bytes count only in the total. */
void server_bytes_add(struct server_bytes *t, const struct addr *server, enum transfer direction, uint64_t bytes);
/* Adds all that `from` has counted, and leaves that empty. */
void server_bytes_move(struct server_bytes *to, struct server_bytes *from);
/* Leaves it empty. */
void server_bytes_release(struct server_bytes *t);

#endif
