/* The wire format of Raft messages: a type byte, the term, and the other fields of the library's struct (codec.h).  Conditions
 * that the library would only assert are validated here.  Pure; any thread. */
#ifndef DFS_MASTER_RAFT_RAFT_WIRE_H
#define DFS_MASTER_RAFT_RAFT_WIRE_H

#include <raft.h>

#include "master/raft/raftlog.h"

#define RAFT_WIRE_ENTRIES_MAX 256u

struct raft_wire {
    struct raft_message message; /* without sender, entries, configuration and data */
    union {
        struct raftlog_entry entries[RAFT_WIRE_ENTRIES_MAX]; /* RAFT_APPEND_ENTRIES */
        struct snapshot snapshot;                            /* RAFT_INSTALL_SNAPSHOT */
    };
};

/* Bytes that are read point into the input. */
void raft_wire_code(struct codec *c, struct raft_wire *w);

#endif
