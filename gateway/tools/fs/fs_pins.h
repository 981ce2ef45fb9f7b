/* The pins that users make in a file system's partition: snapshots, read-only claims and the sources of unfinished clones.  One
 * with a subvolume keeps only the data of that subvolume (gateway/journal/pin_scope.h).  Backups save all of them.
 *
 * The functions that take a struct fs_admin block, return as those of fs_admin.h do, and may be repeated after a kill.  They run on
 * its thread. */
#ifndef DFS_GATEWAY_TOOLS_FS_FS_PINS_H
#define DFS_GATEWAY_TOOLS_FS_FS_PINS_H

#include "gateway/tools/fs/fs_admin.h"

#define FS_PIN_NAME_MAX  100u
#define FS_PIN_NAME_RULE "1 to 100 letters, digits, '.', '_' and '-', and begins with a letter or a digit"

/* The journal names them NAME[+ID], claim=NAME+ID and clone=NAME+ID. */
enum fs_pin_kind { FS_PIN_SNAPSHOT, FS_PIN_CLAIM, FS_PIN_CLONE };

/* The first three fields identify a pin.  The others are results. */
struct fs_pin {
    enum fs_pin_kind kind;
    char name[FS_PIN_NAME_MAX + 1];
    uint64_t subvolume; /* 0 only for a snapshot of the whole file system */

    uint64_t journal_id, checkpoint, created_s;
    uint64_t tag; /* tells it from an earlier or later pin of the same name */
};

struct fs_pin_list {
    struct fs_pin *v; /* from the oldest state to the newest */
    uint32_t count;
};

struct fs_pin_text {
    char text[JOURNAL_NAME_MAX];
};

/* Whether the name follows FS_PIN_NAME_RULE. */
bool fs_pin_is_valid_name(const char *name);
/* Its name in the journal, which also follows the '@' of `dfs mount` and `dfs fs rm`. */
struct fs_pin_text fs_pin_format(const struct fs_pin *pin);
/* The reverse, which zeroes the results.  Returns false for any other text, such as the name of a backup's pin. */
bool fs_pin_parse(const char *text, struct fs_pin *out);

/* The caller frees out->v, which is NULL after a failure. */
int fs_pins_list(struct fs_admin *a, const Fs__Entry *entry, struct fs_pin_list *out);
/* Fills in the results.  ENOENT. */
int fs_pin_get(struct fs_admin *a, const Fs__Entry *entry, struct fs_pin *pin);
/* Waits until no earlier request, such as that of a killed command, can still add a pin of that kind whose name begins with that of
 * `stem`.  It writes nothing.  DFS_ETIMEOUT. */
int fs_pins_await(struct fs_admin *a, const Fs__Entry *entry, const struct fs_pin *stem);
/* Like fs_pin_get(), but it waits in that way before it reports ENOENT.  Removals use it. */
int fs_pin_get_settled(struct fs_admin *a, const Fs__Entry *entry, struct fs_pin *pin);
/* Finds what NAME@SNAP/DIR means: the snapshot of the present subvolume `directory`, or else the pin that `text` names by itself.
 * `directory` may be empty.  ENOENT. */
int fs_pin_resolve(struct fs_admin *a, const Fs__Entry *entry, const char *text, const char *directory, struct fs_pin *out);

/* Pins a state with every change that was acknowledged before the call, and fills in the results.  A tag of 0 is replaced with a
 * random one.  EEXIST: the pin existed with another tag, and the results are its own.  ENOENT: the subvolume is not active.
 * FS_REMOVED.  DFS_ETOOBIG: there are too many pins. */
int fs_pin_take(struct fs_admin *a, const Fs__Entry *entry, struct fs_pin *pin);
/* The same for the state of `source`, which has the same subvolume or none.  ENOENT: there is no such source. */
int fs_pin_copy(struct fs_admin *a, const Fs__Entry *entry, const struct fs_pin *source, struct fs_pin *pin);
/* Drops a pin whose results are filled in.  It is no error if that pin is gone.  This works in a full cluster. */
int fs_pin_drop(struct fs_admin *a, const struct fs_pin *pin);
/* A subvolume as a pin with results has it, with its name, quotas and counters.  It is the pin's own, or else the one with that
 * name.  *out is in the arena.  ENOENT: the pin is gone, or has no such subvolume. */
int fs_pin_get_subvolume(struct fs_admin *a, const struct fs_pin *pin, const char *name, Fs__Subvolume **out);

#endif
