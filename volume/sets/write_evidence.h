/* What the replica writes to one peer say about it.  A peer can respond to every probe and yet store nothing, so link_probes.h also
 * reports a peer whose writes keep failing while another peer stores writes.
 *
 * Writes to journal directories and to data directories are judged apart, because each kind has its own threads and disks.  Times
 * are those of clock_mono_ms().  Any thread; if two loops race, either result will do. */
#ifndef DFS_VOLUME_SETS_WRITE_EVIDENCE_H
#define DFS_VOLUME_SETS_WRITE_EVIDENCE_H

#include <stdatomic.h>
#include <stdint.h>

/* Failures count when they have lasted so long, which is more than one timeout and leaves the leader 10 s to act. */
#define WRITE_FAILURES_MS     4000u
/* Failures that are further apart have nothing to do with each other. */
#define WRITE_FAILURES_GAP_MS 5000u

enum write_target { WRITE_TO_DATA, WRITE_TO_JOURNAL, WRITE_TARGETS };

/* A write that was stored, or that has failed for a reason that no report of the peer explains. */
struct write_outcome {
    enum write_target target;
    int rc;
    int status;       /* the HTTP status of a rejection, or 0 */
    bool rejects_key; /* the rejection was for the cluster key */
    uint64_t bytes, sent_ms, ended_ms;
};

/* Begins zeroed. */
struct write_evidence {
    struct write_history {
        _Atomic uint64_t stored_ms;
        _Atomic uint64_t first_sent_ms, last_sent_ms, last_failed_ms; /* of the latest failures in a row */
    } targets[WRITE_TARGETS];
    _Atomic uint64_t large_stored_ms; /* of a write that is at least as large as a padded probe */
    _Atomic uint64_t excused_ms;      /* the failures of writes that were sent until then have an explanation */
    atomic_int rc, status;            /* of the last failure */
    atomic_bool rejects_key;          /* link_probes.c clears it */
};

/* A failure is ignored if its write was sent before the last one was stored, or before the last excuse. */
void write_evidence_note(struct write_evidence *e, const struct write_outcome *o);
/* Returns when the first of the present failures was sent, or 0 if there are none. */
uint64_t write_evidence_failing_since_ms(const struct write_evidence *e, enum write_target target, uint64_t now_ms);
/* Whether those failures have lasted for WRITE_FAILURES_MS, and the other peer has stored writes meanwhile and does not fail too.
 */
bool write_evidence_blames(const struct write_evidence *e, const struct write_evidence *other, enum write_target target,
                           uint64_t now_ms);

#endif
