/* What an import tells its operator: how many things it creates, changes or leaves alone, and a note on each that needs attention.
 * It is complete before anything is changed, so -dryRun prints the same one.  Main thread. */
#ifndef DFS_CLI_S3_IMPORT_REPORT_H
#define DFS_CLI_S3_IMPORT_REPORT_H

#include "net/text/jsonw.h"

enum report_subject { REPORT_USER, REPORT_SERVICE_ACCOUNT, REPORT_BUCKET, REPORT_GROUP, REPORT_POLICY, REPORT_SUBJECTS };

enum report_outcome {
    REPORT_CREATED,
    REPORT_CHANGED,   /* it existed, and -overwrite or -expireExisting lets the import change it */
    REPORT_UNCHANGED, /* it exists as the export has it */
    REPORT_KEPT,      /* it exists in another form, and stays so */
    REPORT_LEFT_OUT,
    REPORT_OUTCOMES
};

/* Zeroed, it is empty. */
struct report {
    uint32_t counts[REPORT_SUBJECTS][REPORT_OUTCOMES];
    struct report_note *notes;
    size_t note_count, note_cap;
    bool failed; /* the memory has run out, so a note is missing */
};

/* Once for each user, service account and bucket of the exports. */
void report_count(struct report *r, enum report_subject subject, enum report_outcome outcome);
/* Adds a note.  `reason` is a static word for scripts, such as "replication".  The text is in full sentences: what is different in
 * dfs, and what to do.  It must have no secret.  Control characters in it and in the name are escaped here.  Notes with the same
 * text are printed once, with all their names, so the text should not repeat the name. */
void report_note(struct report *r, enum report_subject subject, const char *name, const char *reason, const char *fmt, ...)
    __attribute__((format(printf, 5, 6)));
/* Adds "Users", "ServiceAccounts" and "Buckets" with their counts, and "Notes": [{Kind, Name, Reason, Text}]. */
void report_put(struct report *r, struct jsonw *w);
/* Prints the same to standard output. */
void report_print(struct report *r, bool is_dry_run);
void report_release(struct report *r);

#endif
