/* The names that the kernel may have cached, by inode, so that they can be expired when a lease is returned.
 *
 * The calling thread stores a name some time after the response, and would undo an earlier expiry.  A name is therefore pending
 * until that thread has sent another request, or for FS_LEASE_MARGIN_MS.  Times are those of clock_mono_ms().  Private to this
 * directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_LEASED_NAMES_H
#define DFS_GATEWAY_FS_MOUNT_LEASED_NAMES_H

#include <sys/queue.h>

#include "gateway/fs/mount/mount.h"
#include "needle/hash_table.h"

#define THREAD_SLOTS 1021u

struct leased_name {
    uint64_t serial; /* rises each time that the kernel gets a name */
    uint64_t inode, directory;
    uint64_t until_ms;
    uint64_t covered_serial, covered_until_ms; /* these two from when it last relied on the lease of its directory; or 0 */
    uint64_t pending_until_ms;                 /* for `thread`, which has got it last */
    uint64_t others_pending_until_ms;          /* for those before */
    uint32_t thread;
    struct hash_link inode_link;
    TAILQ_ENTRY(leased_name) age_link;
    char text[]; /* empty if the kernel has got only the attributes of a subdirectory */
};

/* A thread has stored all names that it has got up to that serial number. */
struct thread_progress {
    uint32_t thread;
    uint64_t serial;
};

struct leased_names {
    struct hash_table by_inode;
    TAILQ_HEAD(, leased_name) by_age;
    struct thread_progress threads[THREAD_SLOTS];
    uint64_t last_serial;
    uint64_t incomplete_until_ms; /* memory has run out, so a name may be missing until then */
};

/* A name in a directory, as an operation keeps it until its result. */
struct entry_name {
    uint64_t directory;
    char text[FS_NAME_MAX + 1];
};

/* Cuts off a text that is too long to be a name. */
void entry_name_set(struct entry_name *name, uint64_t directory, const char *text);

/* For zeroed memory. */
void leased_names_init(struct leased_names *l);
void leased_names_release(struct leased_names *l);
/* Frees the names that have timed out by then. */
void leased_names_trim(struct leased_names *l, uint64_t now_ms);
/* Notes that the thread is about to get the entry under that name.  It `is_covered` if its timeout relies on the lease of the
 * directory.  Does nothing if the name has no timeout. */
void leased_names_add(struct leased_names *l, uint32_t thread, const struct mount_entry *entry, uint64_t directory,
                      const char *text, bool is_covered);
/* Notes that the timeout of a subdirectory's attributes relies on the lease of its parent. */
void leased_names_add_attributes(struct leased_names *l, const struct mount_entry *entry, uint64_t parent);
/* Notes a rename by the thread, which keeps the timeout.  Does nothing unless the inode is cached as `from`.  That name stays too,
 * because the thread may have been killed. */
void leased_names_rename(struct leased_names *l, uint32_t thread, uint64_t inode, const struct entry_name *from,
                         const struct entry_name *to);
/* Notes a request that the kernel sends neither in the background nor while it stores a name. */
void leased_names_note_request(struct leased_names *l, uint32_t thread);
/* The inode's name with the least serial number above `after`, or NULL.  It is valid until the next trim. */
const struct leased_name *leased_names_next(const struct leased_names *l, uint64_t inode, uint64_t after);
/* The same by `covered_serial`. */
const struct leased_name *leased_names_next_covered(const struct leased_names *l, uint64_t inode, uint64_t after);
/* Lists the inodes that have a name which relies on the lease of the directory, some of them repeatedly.  The caller frees *out,
 * also after an error.  DFS_ENOMEM. */
int leased_names_list_covered(const struct leased_names *l, uint64_t directory, uint64_t **out, uint32_t *count);
/* The time from which the name can be expired.  A further request may bring it forward. */
uint64_t leased_name_pending_until_ms(const struct leased_names *l, const struct leased_name *name);

#endif
