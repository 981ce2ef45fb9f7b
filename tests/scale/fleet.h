/* Thousands of volume servers in one process, as masters see them, and clients of those masters.  fleet.c says how it is used.
 * All of it belongs to one loop; any failure of its own ends the process. */
#ifndef DFS_TESTS_SCALE_FLEET_H
#define DFS_TESTS_SCALE_FLEET_H

#include <stdint.h>

#include "net/addr.h"
#include "net/text/jsonw.h"
#include "net/sys/loop.h"

#define FLEET_MASTERS_MAX 5u
#define FLEET_REPLICAS_MAX 3u

struct fleet_options {
    struct addr masters[FLEET_MASTERS_MAX];
    uint32_t master_count;
    uint32_t servers;
    uint32_t volumes; /* that each server has at the start */
    uint32_t replicas; /* of those, in one rack; divides servers */
    uint32_t pulse_s;
    uint32_t port;       /* of every server; its gRPC port is the next */
    uint32_t full_lists; /* not 0: each pulse, as servers of SeaweedFS send them */
};

/* ---- servers.c ---- */
/* Creates the servers, which connect at once. o is borrowed permanently. */
void servers_start(struct loop *loop, const struct fleet_options *o);
/* Ends the streams of one, or lets it dial again. */
void servers_switch(uint32_t index, bool on);
/* It loses its last volume and does not say so. */
void servers_lose_volume(uint32_t index);
/* Adds a file to a volume.  False: the server at that "host:port" does not have the volume. */
bool servers_write(const char *url, uint32_t volume_id, uint64_t bytes);
/* What they hold and have sent, as members of an object. */
void servers_status(struct jsonw *w);

/* ---- clients.c ---- */
struct load {
    const struct addr *master;
    uint32_t per_s, count;
    uint32_t file_bytes; /* written for each id */
    char target[256];
    void (*done)(void);
};
/* Asks for ids at a steady rate, whether or not responses arrive.  One load at a time; l is copied. */
void clients_load(struct loop *loop, const struct load *l);
/* One more client that is told where volumes are. */
void clients_subscribe(struct loop *loop, const struct addr *master);
/* Asks for VolumeList, as the shell of SeaweedFS does, and calls `done`.  One at a time. */
void clients_list(struct loop *loop, const struct addr *master, void (*done)(void));
/* What the last load and the subscribers have seen, as members of an object. */
void clients_status(struct jsonw *w);

#endif
