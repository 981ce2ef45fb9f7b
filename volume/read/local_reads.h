/* The volume server's side of net/local_store.h. */
#ifndef DFS_VOLUME_READ_LOCAL_READS_H
#define DFS_VOLUME_READ_LOCAL_READS_H

#include "net/local_store.h"

struct data_path;
struct guests;

struct local_reads {
    struct local_store store;
    struct data_path *data;
    struct guests *guests;
};

/* Borrows `data` and `guests`.  There is nothing to release. */
void local_reads_init(struct local_reads *l, struct data_path *data, struct guests *guests);

#endif
