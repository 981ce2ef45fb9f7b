/* The gateway's copy of the masters' keys.  OpenSSL cannot wait for the masters, so the copy is renewed beforehand: when they
 * announce another version, and when a client is about to start TLS.  While they are unavailable, the last copy stays in use.
 *
 * A process has one copy, because a handshake of TLS may outlive the gateway.  The first loop only, unless noted otherwise. */
#ifndef DFS_GATEWAY_NBD_KEY_TABLE_H
#define DFS_GATEWAY_NBD_KEY_TABLE_H

#include "gateway/journal/journal.h"
#include "net/tls/tls.h"

struct key_table {
    /* Set by the owner; the rest starts zeroed. */
    const struct journal_client *client;
    /* A round has ended, also without success.  has_changed: keys may have been removed. */
    void (*refreshed)(struct key_table *t, bool has_changed);

    bool is_loaded;       /* the masters have responded once */
    uint64_t rounds;      /* that have ended */
    struct key_page page; /* its gateways are those that the masters have named last */

    /* private */
    struct loop_timer timer;
    struct register_call call;
    struct disk_keys next;
    bool is_running, is_wanted;
};

/* Once, before the other calls. */
void key_table_start(struct key_table *t);
/* Starts a round soon, and returns the value of `rounds` from which on the copy is newer than this call, if the masters respond. */
uint64_t key_table_refresh(struct key_table *t);
/* Takes the version from a response of the masters. */
void key_table_note_version(struct key_table *t, uint64_t version);
/* No callback follows.  It may be repeated. */
void key_table_stop(struct key_table *t);
/* Empties the copy, after the loops have ended. */
void key_table_release(struct key_table *t);

/* These may be called on any thread.  The first two return false if there is no such key. */
bool key_table_find(struct bytes identity, struct disk_key *out);
tls_psk_finder key_table_find_psk;
bool key_table_has(uint64_t id);

#endif
