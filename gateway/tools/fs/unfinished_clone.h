/* The two things that a clone has until its copy is complete: a pin of its source, and a mark on its root.  cli/restore/DESIGN.md
 * has their order.  The functions that take a struct fs_admin block, and return as those of fs_admin.h do.  They run on its
 * thread. */
#ifndef DFS_GATEWAY_TOOLS_FS_UNFINISHED_CLONE_H
#define DFS_GATEWAY_TOOLS_FS_UNFINISHED_CLONE_H

#include "gateway/tools/fs/fs_pins.h"

/* Gives the pin a name of at most `room` bytes, from 32 on: the text itself, or else as much of it as fits beside its hash.  The
 * result is the same in every release. */
void pin_derive_name(struct fs_pin *pin, const char *text, size_t room);

/* Subvolume.origin for the text of a source.  It is the same in every release. */
uint64_t clone_origin(const char *source);
/* The kind and the name of the pin for the subvolume `target`. */
struct fs_pin clone_pin_of(const char *target, uint64_t origin);
/* Finds that pin.  With the origin 0, it finds any pin for the target.  ENOENT. */
int clone_pin_find(struct fs_admin *a, const Fs__Entry *entry, const char *target, uint64_t origin, struct fs_pin *out);
/* Finds any pin for the target, and waits as fs_pins_await() does before it reports ENOENT. */
int clone_pin_find_settled(struct fs_admin *a, const Fs__Entry *entry, const char *target, struct fs_pin *out);
/* Drops all pins for a target that is complete or removed, also those that killed runs have taken of other sources. */
int clone_pins_drop(struct fs_admin *a, const Fs__Entry *entry, const char *target);
/* The same after a clone has failed for a lack of room.  It returns ENOSPC and keeps the error line.  EBUSY: the
 * subvolume still exists, and so do its pins. */
int clone_pins_abandon(struct fs_admin *a, const Fs__Entry *entry, const char *target);

/* The mark has the random number of the run that may write to the clone, or 0 before the first.  ENODATA: there is no mark. */
int clone_mark_get(struct fs_admin *a, const Fs__Entry *entry, uint64_t root, uint64_t *writer);
/* The same, but it first marks a clone that has only just been created.  `has_pin` tells a clone from another subvolume if a holder
 * of release 0.4.0 has not stored its origin. */
int clone_mark_ensure(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *s, bool has_pin, uint64_t *writer);
/* The writer 0 creates the mark, or fails with EEXIST.  Any other replaces it, or fails with ENODATA. */
int clone_mark_set(struct fs_admin *a, const Fs__Entry *entry, uint64_t root, uint64_t writer);
/* ENODATA. */
int clone_mark_remove(struct fs_admin *a, const Fs__Entry *entry, uint64_t root);

#endif
