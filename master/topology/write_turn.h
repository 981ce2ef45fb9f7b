/* Keeps the small writes of a busy replicated layout together, so that they share messages and flushes on every replica.
 *
 * Time is divided into turns.  During one, each disk takes such writes in one volume, and each of those volumes has one primary.
 * A volume joins the turn if none of its disks is taken, so disjoint replica sets work side by side, and overlapping ones one after
 * the other.  A turn is short.  Once a primary is so slow or busy that its writes outlast a turn, several are therefore at work,
 * although no server has reported anything.  Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_WRITE_TURN_H
#define DFS_MASTER_TOPOLOGY_WRITE_TURN_H

#include <stdint.h>

struct topo_volume;

/* A turn ends after this time, or when its volumes have got this many bytes each.  A smaller file counts as the least size. */
#define WRITE_TURN_MS          50u
#define WRITE_TURN_BYTES       (512u << 10)
#define WRITE_TURN_LEAST_BYTES 1024u

/* Of a layout.  It begins zeroed. */
struct write_turn {
    uint64_t number, until_ms;
    uint64_t bytes, ids, previous_ids;
    uint32_t volumes;
};

/* Of a disk in a layout.  It begins zeroed. */
struct disk_turn {
    uint64_t taken_in, primary_in; /* the last turns in which a volume took it, and in which its server was a primary */
    uint32_t volume_id;
};

/* Begins the next turn if this one is over, and returns whether it did. */
bool write_turn_renew(struct write_turn *t, uint64_t now_ms);
/* Whether the writable volume is part of the turn, or may join it. */
bool write_turn_admits(const struct write_turn *t, const struct topo_volume *v);
/* Counts ids of a writable volume, which takes those of its disks that are free.  Returns the estimated share of these ids in all
 * ids of the turn, which is at most 1. */
double write_turn_note_ids(struct write_turn *t, const struct topo_volume *v, uint64_t count, uint64_t each_bytes);

#endif
