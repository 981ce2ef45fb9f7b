/* The reports of gateways that cannot work with one another (net/health/gateway_faults.h), and the gateways that they show to be
 * faulty.  One broken link needs no verdict, because a third gateway forwards the calls.  So a gateway is faulty if it has two, or
 * one to the only other gateway, and stays so until the last is repaired.  Times are readings of the monotonic clock.  Pure; one
 * thread at a time. */
#ifndef DFS_MASTER_SETS_GATEWAY_LINKS_H
#define DFS_MASTER_SETS_GATEWAY_LINKS_H

#include "master/sets/evidence.h"
#include "master/sets/hold_down.h"
#include "net/health/gateway_faults.h"

#define LINKED_GATEWAYS_MAX 64u

struct http_params;

enum gateway_service { SERVICE_S3, SERVICE_FS, GATEWAY_SERVICES };

/* A gateway that has sent such a report, or is named in one. */
struct linked_gateway {
    char address[ADDR_TEXT_MAX]; /* "": the entry is free */
    enum gateway_service service;
    uint64_t named_ms;    /* when the last of those reports arrived */
    uint64_t reported_ms; /* when its own last one arrived */
    uint64_t heard_ms;    /* when it has last called this leader; 0 if it has not since the entry was made */
    struct gateway_fault {
        uint8_t peer; /* an index into the table */
        DfsPb__PeerFaultKind kind;
    } faults[GATEWAY_FAULTS_MAX];
    uint32_t fault_count;

    bool is_on_faulty_node; /* the owner sets this before a review; its links then do not count */
    bool is_excused;        /* likewise; the same holds then, because it is late for lack of CPU time */
    bool shares_process;    /* for the owner: a volume server runs beside it */
    bool is_faulty;         /* the result of the last review */
    struct evidence evidence;
    struct hold_down hold_down;
    uint64_t chosen_ms; /* since when every review has chosen it, or 0 */
    /* During a review: */
    uint32_t broken;
    bool remains, is_reported, is_chosen;
};

/* Zeroed, it is empty. */
struct gateway_links {
    struct linked_gateway gateways[LINKED_GATEWAYS_MAX];
    uint32_t count; /* the entries from this one on are free */
    struct gateway_census {
        uint32_t count; /* the most gateways that anyone has known recently */
        uint64_t counted_ms;
        uint32_t running, ended; /* the owner sets these before a review: the gateways in the processes of volume servers */
    } census[GATEWAY_SERVICES];
};

#define FOREACH_GATEWAY(g, all) for (struct linked_gateway * (g) = (all)->gateways; (g) < (all)->gateways + (all)->count; (g)++)

/* Replaces the sender's report with the one in the parameters of /gateway/report, if they have one.  A full table ignores further
 * gateways.  DFS_EINVAL. */
int gateway_links_take_report(struct gateway_links *all, const struct http_params *params, uint64_t now_ms);
/* Records that the gateway runs, and that it knows so many gateways of its service, or 0. */
void gateway_links_note_call(struct gateway_links *all, enum gateway_service service, const char *address, uint64_t known,
                             uint64_t now_ms);
/* Sets is_faulty and the evidence of every entry, and frees the entries that are no longer needed. */
void gateway_links_review(struct gateway_links *all, uint64_t now_ms);
/* The entry, or NULL.  Valid until the next review. */
const struct linked_gateway *gateway_links_find(const struct gateway_links *all, const char *address);
/* The gateway counts as ended until it calls again. */
void gateway_links_forget_verdict(struct linked_gateway *g);
/* Whether the gateway has just called this leader, and is not faulty. */
bool linked_gateway_is_healthy(const struct linked_gateway *g, uint64_t now_ms);

#endif
