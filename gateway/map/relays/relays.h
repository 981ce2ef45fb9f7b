/* The gateways that run the tasks of a tool with a key in place of the holder.  A relay is only a shortcut: whatever fails
 * there is sent to the holder, and no failure of a relay delays other calls.  The loop of the partitions. */
#ifndef DFS_GATEWAY_MAP_RELAYS_RELAYS_H
#define DFS_GATEWAY_MAP_RELAYS_RELAYS_H

#include "gateway/map/partitions/partitions.h"

#define RELAY_PATIENCE_MS 2000u /* for which either side waits without progress */
#define RELAY_CHOICES_MAX 16u   /* in the list that a function chooses from */

/* ---- at a gateway ---- */

/* The texts are valid during this step of the loop. */
struct known_gateway {
    uint64_t id;
    const char *address; /* of its peer port */
    const char *site;    /* or "" */
};
/* Describes a running gateway; position 0 is this one.  Returns false if there are no more. */
bool partitions_gateway_at(const struct partitions *p, uint32_t position, struct known_gateway *out);

/* The proxy on relay loop number `index` of the options.  It belongs to p, and also has buffers (peer_buffer.h). */
struct partitions *partitions_of_relay_loop(const struct partitions *p, uint32_t index);

/* The request of a PARTITION_ADMISSION.  Numbers are big-endian. */
struct admission_request {
    uint8_t key[8];
    uint8_t bytes[4];  /* of a write, for which the key is charged; 0: none */
    uint8_t is_refund; /* 1: that write has failed */
};
/* Returns a request with these fields.  Any thread. */
struct admission_request admission_request_of(uint64_t key, uint32_t bytes, bool is_refund);

/* ---- at the tool ---- */

struct relay;

/* Returns a reference to the gateway with that id and address, or NULL if the address is invalid or memory is short. */
struct relay *relay_get(struct partitions *p, uint64_t id, const char *address);
/* NULL is allowed.  All references must be dropped before partitions_free(). */
void relay_unref(struct relay *r);
/* Whether it has responded to a probe, and has not failed since.  If not, this starts a probe when one is due. */
bool relay_check(struct relay *r);
/* The usable one with the fewest bytes outstanding, other than `except`; equals take turns.  One that is much slower
 * than most others is left out.  NULL: there is none. */
struct relay *relay_choose(struct relay *const *relays, uint32_t count, bool is_write, const struct relay *except);
/* Whether relay_choose() could return this one for a read, if it had the fewest bytes outstanding.  NULL is allowed. */
bool relay_is_candidate(struct relay *r, struct relay *const *relays, uint32_t count);
/* Whether it has no task of this tool. */
bool relay_is_idle(const struct relay *r);
/* The one that is the holder, or NULL. */
struct relay *relay_find_holder(struct relay *const *relays, uint32_t count);
/* Takes a further reference, and returns the relay. */
struct relay *relay_ref(struct relay *r);
/* Lets them take their next turns in this order. */
void relays_order_turns(struct relay *const *relays, uint32_t count);
/* A number that changes when the tool learns of another holder. */
uint64_t relays_holder_epoch(const struct partitions *p);

/* One task at one relay.  The caller zeroes it, and keeps it and its bytes until done() or the release. */
struct relay_call {
    struct bytes request, data; /* as in struct partition_call */
    uint32_t load_bytes;        /* that it moves in either direction */
    uint32_t response_bytes;    /* that it expects, or 0 if they are few */
    /* Called once, and never inside the start.  The response is as that of a task at the holder.  DFS_EBUSY: repeat it
     * there after a pause.  DFS_EUNAVAILABLE: the relay has failed, and another may succeed.
     * Any other code is about the task. */
    void (*done)(struct relay_call *c, int rc, struct bytes response);
    /* May be NULL.  A worker loop that has received a response calls this, under the rules of struct http_offload. */
    bool (*verify)(struct relay_call *c, struct bytes response);

    bool is_verified;    /* in done(): verify() has accepted this response */
    struct relay *relay; /* of the last start; the call counts there until the release, also during a pause */

    /* private */
    struct relay_exchange *exchange;
};

/* Returns 0 if done() will be called.  The call may be started again after that.  DFS_ENOMEM, DFS_EUNAVAILABLE. */
int relay_call_start(struct relay *r, struct relay_call *c);
/* Ends the call without done() if it is running.  Also allowed inside done(). */
void relay_call_release(struct relay_call *c);

#endif
