/* Finds the needles of the log collection whose ids no range lists: roots, pin tables, dead lists, probes, and the saved journals
 * of a restore.  Only a scan of the volumes can find these when no register or root names them.  Blocks; one thread. */
#ifndef DFS_CLI_JOURNAL_LOG_SCAN_H
#define DFS_CLI_JOURNAL_LOG_SCAN_H

#include "gateway/tools/journal/needles.h"
#include "volume/tools/tools.h"

struct found_needle {
    struct fid fid;
    struct journal_header header;
    uint64_t written_s; /* Unix time */
};

/* The needles of one journal.  Its roots come first, from the highest epoch and version down. */
struct found_journal {
    uint64_t id;
    const struct found_needle *needles;
    size_t count, root_count;
};

struct log_scan {
    struct found_needle *needles;
    size_t count, cap;
    uint32_t *volumes; /* the ids of those that are online, in ascending order */
    size_t volume_count, volume_cap;
    struct fid_list saved;                    /* copies of the saved journals */
    struct fid_list records;                  /* of all journals */
    bool has_newer;                           /* a needle is in the format of a newer release */
    char incomplete[COLLECTION_SCAN_WHY_MAX]; /* as in struct collection_scan */
};

/* Errors as collection_scan_run().  Release the scan in any case. */
int log_scan_run(const char *masters, const char *collection, struct log_scan *out);
void log_scan_release(struct log_scan *scan);
/* Whether the volume was online, as one of the log collection. */
bool log_scan_has_volume(const struct log_scan *scan, uint32_t id);
/* Iterates over the journals, starting with a zeroed *journal.  Returns false after the last. */
bool log_scan_next(const struct log_scan *scan, struct found_journal *journal);
/* The needles of one journal; there may be none. */
struct found_journal log_scan_find(const struct log_scan *scan, uint64_t id);

/* Reads a root and its pins.  DFS_ENOTFOUND: the root is gone.  DFS_ESTALE: it is a leftover, because its manifest and those
 * of all its pins are gone, or for a removed journal its pin table.  Other errors are those of needle_fetch() and the decoders.
 * Release *out in any case; out->id is 0 if the root was not read. */
int found_root_read(struct journal_admin *a, const struct fid *fid, struct journal_root *out);
/* Looks for a journal of which the scan has a committed state that the masters do not know, and names it in *out.  Returns
 * DFS_ENOTFOUND if there is none, or the error of a call. */
int log_scan_find_unknown(struct journal_admin *a, const struct log_scan *scan, struct journal_label *out);

#endif
