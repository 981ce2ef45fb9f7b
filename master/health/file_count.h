/* How many files have how many copies, by the heartbeats.  Counted in slices: there may be millions of volumes.  Belongs to the
 * master's loop. */
#ifndef DFS_MASTER_HEALTH_FILE_COUNT_H
#define DFS_MASTER_HEALTH_FILE_COUNT_H

#include "master/topology/topology.h"

/* Zeroed, it is about to begin.  Files without any copy are not in it: nobody reports them. */
struct file_count {
    uint32_t cursor;
    uint64_t began_s, began_ms;    /* wall clock; loop time */
    uint64_t files, lacking, sole; /* lacking: fewer copies than their replication asks for; sole: one copy */
    uint32_t lacking_volumes;
    uint32_t least, most;          /* copies, of the files that have several */
    bool foreign;                  /* a copy of those is on a server that compares none */
};

/* Counts about a thousand volumes.  True: that was all, and each server's node_health has its share. */
bool file_count_step(struct file_count *c, struct topology *t, const struct loop *loop);
/* Adds to the text of a finding how many copies the files have, and which server must not die.  checked: copies were compared. */
void file_count_say(const struct file_count *c, const struct topology *t, bool checked, char *text);

#endif
