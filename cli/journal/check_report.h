/* Collects what `dfs s3 check` or `dfs fs check` finds, and prints it as text or JSON.  One thread. */
#ifndef DFS_CLI_JOURNAL_CHECK_REPORT_H
#define DFS_CLI_JOURNAL_CHECK_REPORT_H

#include <jansson.h>
#include <stdint.h>

#include "conf/tool_options.h"
#include "needle/fid.h"

enum check_fault {
    FAULT_MISSING, /* a name whose bytes are lost */
    FAULT_ORPHAN,  /* a needle that nothing knows of */
    FAULT_COUNTERS,
    FAULT_REFERENCES,
    FAULT_LIST,       /* of the buckets or file systems */
    FAULT_ROWS,       /* corrupt or contradictory in another way */
    FAULT_UNVERIFIED, /* a part of the check could not be done */
    CHECK_FAULT_KINDS
};

struct check_noun {
    const char *one, *many;           /* "bucket", "buckets" */
    const char *json_one, *json_many; /* the key in a finding, and that of the total */
};

/* How the checks of the services differ.  A container is a bucket or a file system, and an item is an object or a file. */
struct check_service {
    const char *name; /* "s3" */
    const char *tool; /* "s3 check" */
    struct check_noun container, item;
    const char *json_list;              /* the name of FAULT_LIST */
    uint32_t repairable;                /* a bit for each kind that -repair handles */
    const char *repairs;                /* what -repair does; it follows "To" */
    const char *owners;                 /* follows "belongs to no" */
    const char *other_one, *other_many; /* follow the number of the needles that the service has not written */
};

/* What a finding is about.  A member that does not apply is NULL. */
struct check_subject {
    const char *container, *item;
    const struct fid *fid;
    bool is_repaired;
};

#define NO_SUBJECT ((struct check_subject){0})

/* The caller zeroes it, sets `options` and `service`, and adds to the totals. */
struct check_report {
    const struct tool_options *options;
    const struct check_service *service;
    bool ignores_orphans;
    bool withholds_advice; /* to run -repair, because needles without a name may be in use */
    uint64_t containers, items, needles;
    uint64_t found[CHECK_FAULT_KINDS], repaired[CHECK_FAULT_KINDS];

    /* private */
    json_t *findings, *files, *misplaced;
    uint64_t file_count, misplaced_count, misplaced_bytes;
};

/* Counts a finding.  The first ones of each kind are also shown: as text at once, or in the JSON document. */
void check_report_add(struct check_report *r, enum check_fault kind, struct check_subject subject, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
/* Counts a needle that belongs to no item, and that the service has not written.  That is no finding. */
void check_report_add_file(struct check_report *r, const struct fid *fid);
/* Notes that so many bytes of a container are in collections that it no longer names.  `example` is one of those, or
 * "" for the base.  That is no finding. */
void check_report_add_misplaced(struct check_report *r, const char *container, uint64_t bytes, const char *example);
/* Prints the summary or the document, frees the report's memory, and returns the exit status. */
int check_report_end(struct check_report *r);

#endif
