/* What plain `dfs benchmark` asks of the load engine: writes whose ids go to a list, deletes of some of them a second later, and
 * reads of a list.
 *
 * Each is a load_source over one struct benchmark_source; see load.h for threads.  An id that was acknowledged is in the list
 * before anything else is begun.  After an interrupt nothing more is written or read, but what was to be deleted still is: it is in
 * no list. */
#ifndef DFS_BENCH_BENCHMARK_SOURCE_H
#define DFS_BENCH_BENCHMARK_SOURCE_H

#include <stdatomic.h>

#include <stdio.h>

#include "bench/list_file.h"
#include "bench/load/load.h"

#define BENCHMARK_DELETE_AFTER_MS 1000u
#define BENCHMARK_LINES_BYTES 65536u

struct benchmark_delete;

/* The content_id (load.h) of each object that was written with one.  Zeroed, it is empty.  Its owner frees `entries`. */
struct benchmark_contents {
    struct benchmark_content {
        uint64_t key, content_id;
    } *entries;
    size_t count, cap;
};

struct benchmark_source {
    /* set by the caller */
    uint64_t total;              /* writes or reads */
    uint32_t slots;              /* that write or read; those with higher numbers are side slots (load.h), which delete */
    uint64_t size_bytes;         /* of the objects that this run writes */
    uint32_t delete_percent;
    struct list_file *list_out;
    FILE *kept;                  /* gets the same lines, and the ids that may have a blob (object_list.h); or is NULL */
    const struct list *list;     /* read: at least one id */
    struct benchmark_contents *contents; /* writes add to it, and reads are verified by it */

    /* 0 at first */
    uint64_t begun, ended;       /* writes or reads */
    atomic_uint_least64_t deletes; /* that were or are to be done.  Any thread may read it */
    uint64_t listed;             /* ids that have gone to the lists */
    bool has_doubts;               /* `kept` has ids that may have a blob */
    int list_rc;                 /* why ids could not be written to the list, when they could not: nothing more is written then */
    /* private */
    struct benchmark_delete *first, **last; /* to be deleted, in the order of their time */
    char lines[BENCHMARK_LINES_BYTES];      /* acknowledged, not yet in the list */
    size_t lines_n;
    uint64_t flushed_ns; /* when `kept` last was */
};

/* *s is borrowed as long as the load runs. */
struct load_source benchmark_write_source(struct benchmark_source *s);
struct load_source benchmark_read_source(struct benchmark_source *s);

/* After the load: the last lines of the list, when it was given up.  Frees what is left to be deleted. */
void benchmark_source_end(struct benchmark_source *s);

#endif
