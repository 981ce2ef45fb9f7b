/* The replica sets of this server's volumes, as it has them on its disks, and what it may do as a member.
 *
 * A set is taken over whole, from a master or from the answer of a sister, never from a request: first onto the disk, then into the
 * volume's guard (store_replica.h), then it is shown here.  A call that names a newer generation waits for that.  So the generation
 * below which a server refuses is always one whose members it knows.
 *
 * Any thread, unless said otherwise. */
#ifndef DFS_VOLUME_SETS_SETS_H
#define DFS_VOLUME_SETS_SETS_H

#include <stdbool.h>
#include <stdint.h>

#include "net/pb/sets.pb-c.h"
#include "net/sys/loop.h"
#include "volume/base/volume_lookup.h"

#define SET_MEMBERS_MAX 32u

struct sets;

/* The server of a member.  It never changes, and lives as long as `struct sets`; another address is another sister. */
struct peer {
    struct volume_location at; /* addr has the gRPC port, too */
    bool foreign;              /* it names no generations */
};

enum set_role {
    SET_LEGACY,  /* no set, or a loose one: the master's look-ups say where the copies are */
    SET_UNKNOWN, /* it may be in a set that the leader has not told of yet */
    SET_OUTSIDE, /* no member, or it has resigned */
    SET_BACKFILLING,
    SET_FULL,
};

struct set_view {
    enum set_role role;
    uint32_t generation;
    bool leased;     /* the leader's last answer still vouches for the role */
    bool checked;    /* compared with the other full members since it was opened, or there are none */
    uint32_t rank;   /* of a full member: how many are named before it */
    uint32_t full;   /* so many of the sisters, the first ones, are full members; the others fill */
    uint32_t count;
    uint32_t stopped; /* a bit for each of them whose server the leader reports as stopped; 0 without a lease */
    const struct peer *peers[SET_MEMBERS_MAX]; /* the other members */
};
/* No lock, system call or allocation, unless the volume is not here, has just come, or its view changes at this moment. */
void sets_view(struct sets *s, uint32_t volume_id, struct set_view *out);
/* The volumes that have a set; *out is malloc'd.  DFS_ENOMEM. */
int sets_list(struct sets *s, uint32_t **out, uint32_t *count);
/* fn is called, on any thread, when a view may have changed; it must not block.  One listener, before the loops run. */
void sets_on_change(struct sets *s, void (*fn)(void *arg), void *arg);

/* Waits until the role is known and the generation is at least this one; asks masters and sisters meanwhile.  Embedded in its
 * owner, which stays until done. */
struct set_wait {
    struct loop *loop;
    uint32_t volume_id, generation;
    uint32_t deadline_ms;                     /* from now */
    void (*done)(struct set_wait *w, int rc); /* on `loop`, once, never inside: 0 or DFS_ETIMEOUT */

    /* private */
    struct loop_msg msg;
    struct sets *sets;
    struct set_wait *next;
    uint64_t until_ms;
    bool for_check;
    int rc;
};
void sets_await(struct sets *s, struct set_wait *w);

/* ---- what the leader is told ---- */
/* What has become of the copy; void when the set has another generation by now.  RESIGNED and BROKEN make the role SET_OUTSIDE
 * before the leader hears of them.  why may be NULL. */
void sets_report(struct sets *s, uint32_t volume_id, uint32_t generation, DfsPb__CopyState state, const char *why);
void sets_report_progress(struct sets *s, uint32_t volume_id, uint64_t done_bytes, uint64_t total_bytes);
/* Before and after an operator's VolumeCopy mounts it: a copy that is reported without this word is set aside as surplus.  What the
 * store deletes is reported without a call. */
void sets_report_arriving(struct sets *s, uint32_t volume_id);
void sets_report_brought(struct sets *s, uint32_t volume_id, bool mounted);
/* The copy, as of that opening (replica_facts), has all that the other full members of that generation have. */
void sets_report_checked(struct sets *s, uint32_t volume_id, uint32_t generation, uint64_t opening);
/* Of any volume, in a set or not. */
#define SCRUB_KEYS_REPORTED 8u
struct scrub_report {
    uint32_t corrupt, repaired;
    uint64_t scrubbed_s;
    uint64_t corrupt_keys[SCRUB_KEYS_REPORTED];
};
void sets_report_scrub(struct sets *s, uint32_t volume_id, const struct scrub_report *r);
/* A delete cannot reach a member of that generation.  For a few seconds the leader then takes stopped members OUT. */
void sets_report_needs_out(struct sets *s, uint32_t volume_id, uint32_t generation);
/* The same after an admin request has changed this replica alone: a stopped member has missed that change. */
void sets_report_local_change(struct sets *s, uint32_t volume_id);
/* The server at "host:port" answered neither a write nor a Ping. */
void sets_report_silent(struct sets *s, const char *url);

#endif
