/* The progress of each collection toward its policy, and the choice of the volumes that are converted next.
 *
 * A volume that waits for its turn is not in the planner's work queue.  It is counted through the sums of its layout, so a round
 * takes time by the number of layouts, however many volumes are left.  Only cold volumes need a survey, of which each round does a
 * part.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_CONVERSION_PROGRESS_H
#define DFS_MASTER_REPAIR_CONVERSION_PROGRESS_H

#include "master/topology/volume_layout.h"
#include "net/metrics.h"
#include "net/text/jsonw.h"

/* The volumes that are converted at a time.  transfers.h limits how many of them are copying. */
#define CONVERSIONS_ACTIVE_MAX 256u

struct collection_policy;
struct repair;

/* Why a volume is not being converted.  Of several reasons in one collection, the last in this order is reported. */
enum conversion_wait {
    CONVERSION_RUNS,
    CONVERSION_REPAIR,
    CONVERSION_SERVER_DOWN,
    CONVERSION_LOCKED,
    CONVERSION_OLD_SERVER, /* from here on, an operator must act */
    CONVERSION_NO_ROOM,
    CONVERSION_FAILING,
};

struct conversion_progress {
    bool known;       /* false: the leader has not counted the collection under its present policy yet */
    uint64_t volumes; /* that are left */
    uint64_t bytes;   /* of their live files, counting one replica */
    enum conversion_wait wait;
    const char *why; /* sentences about one volume that waits, or ""; valid for the current step of the loop */
};

/* Zeroed, there are none. */
struct conversions {
    struct conversion *all; /* one for each policy that names a replication or a disk type, by ascending hash */
    uint32_t count;
    uint32_t active;   /* volumes that have their turn; complete when the round has counted */
    uint32_t cursor;   /* the volume id after which the scan continues */
    uint32_t pass;     /* counts complete scans */
    uint32_t cold_cursor; /* the same for the survey of the collections that have a cold disk type */
    char failure[400]; /* a sentence on the last VolumeConfigure that failed */
};

/* ---- for reports ---- */

/* The progress of the collection with that fsm_collection_hash(), as of the last round.  It is converted when `known` is set and no
 * volume is left. */
struct conversion_progress conversion_progress(const struct repair *r, uint64_t collection_hash);
/* Writes the member "Conversion" of the open object. */
void conversion_progress_json(const struct conversion_progress *p, struct jsonw *w);
/* Writes the gauges of all collections in the format of /metrics. */
void conversions_print_metrics(const struct repair *r, struct text_buffer *out);

/* ---- for the planner ---- */

/* cold_includes() for the volume now.  The policy may be NULL. */
bool conversions_is_cold(const struct repair *r, const struct collection_policy *p, const struct topo_volume *v);
/* Whether the volume's layout has another replication or disk type than the policy, which may be NULL, names for it.  Such a volume
 * is counted and found here. */
bool conversions_volume_differs(const struct repair *r, const struct collection_policy *p, const struct topo_volume *v);
/* Follows the committed policies, counts the layouts that differ from them, and queues some of their volumes. */
void conversions_begin_round(struct repair *r);
/* Counts volumes that are not converted yet. */
void conversions_add(struct conversions *all, uint64_t collection_hash, uint64_t volumes, uint64_t bytes);
/* Records why a volume waits; `why` is copied.  at_risk: it lacks a replica that the policy asks for. */
void conversions_note_wait(struct conversions *all, uint64_t collection_hash, enum conversion_wait wait, bool at_risk,
                           const char *why);
/* Records that a volume does not wait, which outdates the reasons of earlier rounds. */
void conversions_note_progress(struct conversions *all, uint64_t collection_hash);
/* Publishes the round's counts, also in its repair_stats. */
void conversions_end_round(struct repair *r);
void conversions_release(struct conversions *all);

#endif
