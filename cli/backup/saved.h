/* The journals that a backup has saved: a part of a recovery point, or the file dfs.journals of a backup without points.
 * A restore of release 0961982d turned that file into a needle, which `dfs journal rebuild` still accepts.
 *
 * OFFSET SIZE MEANING (big endian)
 *      0    8 "DFSSAVED"
 *      8    4 format: 2; format 1 is only read
 *     12    4 the number of journals
 *     16  128 the log collection, padded with NUL
 *    144      for each journal: its root, its pin table and its dead lists, as in root.h.  Each is preceded by its length in 4
 *             bytes, and a length of 0 ends the dead lists.  In format 2, its bytes and its operations per second follow, in 8
 *             bytes each
 *    end    4 CRC-32C of all bytes before
 *
 * Any thread.  Only reading and loading block. */
#ifndef DFS_CLI_BACKUP_SAVED_H
#define DFS_CLI_BACKUP_SAVED_H

#include "gateway/journal/root.h"
#include "volume/backup/backup_reader.h"
#include "volume/tools/tools.h"

#define SAVED_JOURNALS_NAME      "dfs.journals"
#define SAVED_JOURNALS_BYTES_MAX (480u << 20)
#define S3_FIRST_PARTITION       "s3/0" /* has the keys, their rights, and the list of buckets */

/* Zeroed, it is empty.  Each root has all its dead runs in `dead`, and no ranges and no dead lists. */
struct saved_journals {
    char collection[JOURNAL_NAME_MAX];
    struct journal_root *roots;
    uint32_t count, cap;
};

/* Whether a needle begins like saved journals. */
bool saved_journals_recognize(struct bytes start);
/* The caller frees out->p.  DFS_ENOMEM, DFS_ETOOBIG. */
int saved_journals_encode(const struct saved_journals *s, struct bytes *out);
/* Takes any bytes.  DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM; *out is empty then. */
int saved_journals_decode(struct bytes in, struct saved_journals *out);
/* The same for a backup that is being restored, or for its selected recovery point. */
int saved_journals_load(const struct restore_source *source, struct saved_journals *out);
/* The same for an open reader.  A backup without journals yields an empty set. */
int saved_journals_of_reader(const struct backup_reader *reader, struct saved_journals *out);
/* Frees the roots, and leaves the set empty. */
void saved_journals_release(struct saved_journals *s);

/* Moves a root into the set, and zeroes *root.  DFS_ENOMEM. */
int saved_journals_add(struct saved_journals *s, struct journal_root *root);
/* The root of that journal, or NULL; valid until the set changes. */
struct journal_root *saved_journals_find(const struct saved_journals *s, uint64_t id);
/* The same for the disk or partition that has this name. */
const struct journal_root *saved_journals_find_named(const struct saved_journals *s, const char *name);
/* Whether the root is that of a clone, and the set lacks its parent or its pin there. */
bool saved_journals_lack_parent(const struct saved_journals *s, const struct journal_root *root);
/* Lists the dead needles that no pin keeps, sorted; the holders of restored journals would delete them.  The pins of the trash
 * count only if `keeps_trash`.  The caller frees out->v.  DFS_ENOMEM. */
int saved_journals_list_garbage(const struct saved_journals *s, bool keeps_trash, struct key_runs *out);

/* Turns a root whose dead lists are loaded into what a restore needs: the checkpoint of `pin` becomes the current one, and the tail
 * and the newer pins are dropped.  `pin` is NULL for a removed journal, which has no checkpoint. */
void root_roll_back(struct journal_root *root, const struct journal_pin *pin);
/* Drops the pin with that index. */
void root_drop_pin(struct journal_root *root, uint32_t index);

#endif
