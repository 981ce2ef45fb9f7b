/* The guests of a volume server: threads of gateways in its process that serve their own requests (net/local_store.h).
 *
 * Each has a guest loop (net/sys/loop_guest.h) and a struct vs_loop, which follows those of the server's own loops.  They belong to
 * the server, which frees them with its own, after the gateways have ended. */
#ifndef DFS_VOLUME_HTTP_GUESTS_H
#define DFS_VOLUME_HTTP_GUESTS_H

#include "net/http/http_local.h"

/* More than the gateways have by default.  Further threads use sockets. */
#define GUESTS_MAX 32u

struct data_path;
struct vs_loop;

struct guests {
    struct data_path *data; /* whose `loops` has room for GUESTS_MAX more */
    /* Prepares the calling thread's guest loop for requests. */
    int (*prepare)(struct guests *all, struct loop *loop);
    _Atomic uint32_t asked; /* calls of guests_attach() */
    struct http_local ways[GUESTS_MAX];
};

/* Makes the calling loop's thread a guest.  Returns NULL if there is no room or no memory. */
struct http_local *guests_attach(struct guests *all);
/* The loop on which the calling thread serves its requests, or NULL unless it is a guest and `server` is this one. */
struct vs_loop *guests_loop_for(const struct addr *server);
/* The entries of data->loops that they use, in which anything may be missing.  After the gateways have ended. */
uint32_t guests_count(const struct guests *all);

#endif
