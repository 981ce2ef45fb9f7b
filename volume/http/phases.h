/* The phases in which a request spends its time, and what slow requests waited for.  A read from the page cache records nothing. */
#ifndef DFS_VOLUME_HTTP_PHASES_H
#define DFS_VOLUME_HTTP_PHASES_H

#include "net/sys/log.h"
#include "volume/engine/needle_io.h"

struct jsonw;
struct data_path;

enum phase {
    PHASE_LIMIT,    /* waiting for admission under a limit of bytes in flight */
    PHASE_RECEIVE,  /* receiving and validating its body */
    PHASE_PACING,   /* its body was not read until the disk had caught up */
    PHASE_QUEUE,    /* this and the next three: the engine's times in struct disk_waits */
    PHASE_READ,
    PHASE_WRITE,
    PHASE_FLUSH,
    PHASE_REPLICAS, /* waiting for peer replicas, after the local disk was done */
    PHASE_REST,     /* mostly waiting for the client to read the response */
    PHASES,
};

/* What http_req.notes points to, if it is set. */
struct request_notes {
    uint64_t ns[PHASES];
    uint32_t slot;      /* the index of the data directory that it used, plus 1; 0 = none */
    uint64_t read_cost; /* what its reads cost in the disk's queue, summed from struct disk_waits */
    const char *tenant; /* the tenant that is charged for the request, if it names one (request_tenant.h) */
    const char *last_peer; /* the replica that responded last, or NULL */
    bool is_counted;    /* its load was already counted, range by range, by request_tenant_count_range() */
};

/* The server's counts of slow requests, and the limits on logging them.  Zeroed at first. */
struct slow_requests {
    _Atomic uint64_t count[STORE_LOCATIONS_MAX + 1][PHASES]; /* by directory + 1 (0: no disk was used) and longest phase */
    struct log_gate gates[PHASES];
};

/* Returns the request's notes, and creates them if necessary.  NULL if memory is exhausted.  On the request's loop. */
struct request_notes *request_notes_of(struct http_req *r);
/* These add time to a request's phases, on its loop.  phases_add_disk() takes the times from the engine, and clears *waits. */
void phases_add(struct http_req *r, enum phase phase, uint64_t ns);
void phases_add_disk(struct http_req *r, struct disk_waits *waits);
/* Records that the request's body is ready to be stored. */
void phases_received(struct http_req *r, uint64_t now_ns);
/* Adds the wait for the other replicas.  last_peer names the one that responded last, and is copied. */
void phases_add_replicas(struct http_req *r, uint64_t ns, const char *last_peer);
/* Adds the phases so far to a response that has begun, if its client asks for them (net/http/http_timing.h). */
void phases_reply(struct http_req *r);
/* Counts a slow request that has ended, and logs it.  Of the requests with the same longest phase, at most ten per second are
 * logged. */
void phases_report_slow(struct http_req *r, uint64_t took_ns);

/* These report each directory's slow requests: as "Folders" in a JSON object, with its disk's latencies, and for /metrics.  Any
 * thread. */
void phases_status(struct data_path *s, struct jsonw *w);
void phases_metrics(struct data_path *s, struct text_buffer *out);

#endif
