/* Collects what `dfs s3 check` finds, and prints it as text or JSON.  One thread. */
#ifndef DFS_CLI_S3_CHECK_REPORT_H
#define DFS_CLI_S3_CHECK_REPORT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "conf/tool_options.h"
#include "needle/fid.h"

#define CHECK_TOOL "s3 check"

/* X(name, JSON name, whether -repair handles it) */
#define CHECK_FAULT_TABLE(X) \
    X(FAULT_MISSING, "Missing", false)       /* a name whose bytes are lost */ \
    X(FAULT_ORPHAN, "Orphans", true)         /* a chunk that nothing knows of */ \
    X(FAULT_COUNTERS, "Counters", true) \
    X(FAULT_REFERENCES, "References", true) \
    X(FAULT_BUCKET_LIST, "BucketList", true) \
    X(FAULT_ROWS, "Rows", false)             /* corrupt or contradictory in another way */ \
    X(FAULT_UNVERIFIED, "Unverified", false) /* a part of the check could not be done */

enum check_fault {
#define X(name, json_name, is_repairable) name,
    CHECK_FAULT_TABLE(X)
#undef X
    CHECK_FAULT_KINDS
};

/* What a finding is about.  A member that does not apply is NULL. */
struct check_subject {
    const char *bucket, *key;
    const struct fid *fid;
    bool is_repaired;
};

/* The caller zeroes it, sets `options`, and adds to the totals. */
struct check_report {
    const struct tool_options *options;
    bool ignores_orphans;
    bool withholds_advice; /* to run -repair, because needles without a name may be in use */
    uint64_t buckets, objects, needles;
    uint64_t found[CHECK_FAULT_KINDS], repaired[CHECK_FAULT_KINDS];

    /* private */
    json_t *findings, *files;
    uint64_t file_count;
};

/* Counts a finding.  The first ones of each kind are also shown: as text at once, or in the JSON document. */
void check_report_add(struct check_report *r, enum check_fault kind, struct check_subject subject, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
/* Counts a needle that belongs to no object and is not marked as a chunk.  That is no finding. */
void check_report_add_file(struct check_report *r, const struct fid *fid);
/* Prints the summary or the document, frees the report's memory, and returns the exit status. */
int check_report_end(struct check_report *r);

#endif
