/* Tells the masters that this gateway is running, so that an operator can name it, and that it has started, so that its disks are
 * reserved for its guests.  Their response shows whether the keys have changed.  The first loop only. */
#ifndef DFS_GATEWAY_NBD_ANNOUNCER_H
#define DFS_GATEWAY_NBD_ANNOUNCER_H

#include "gateway/nbd/key_table.h"

/* Embedded in the gateway; the fields are private. */
struct announcer {
    const struct journal_client *client;
    struct key_table *keys;
    char address[ADDR_TEXT_MAX];
    struct loop_timer timer;
    struct register_call call;
    bool has_announced;
};

/* Sets *out from the client's address and from the id in the directory, which is created if it is missing.  Blocks. */
void announcer_load_name(const char *dir, const char *address, struct gateway_name *out);
/* address: at which clients reach the TCP port, or ""; copied. */
void announcer_start(struct announcer *a, const struct journal_client *client, struct key_table *keys, const char *address);
/* May be repeated. */
void announcer_stop(struct announcer *a);

#endif
