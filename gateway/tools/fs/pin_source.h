/* What a clone or a read-only claim is made from: a subvolume as it is now, or as a snapshot has it.  The functions that take a
 * struct fs_admin block, and return as those of fs_admin.h do.  They run on its thread. */
#ifndef DFS_GATEWAY_TOOLS_FS_PIN_SOURCE_H
#define DFS_GATEWAY_TOOLS_FS_PIN_SOURCE_H

#include "gateway/tools/fs/fs_pins.h"

#define PIN_SOURCE_TEXT_MAX (FS_SYSTEM_NAME_MAX + JOURNAL_NAME_MAX + FS_SUBVOLUME_NAME_MAX + 2)

struct pin_source {
    char text[PIN_SOURCE_TEXT_MAX];
    char file_system[FS_SYSTEM_NAME_MAX + 1];
    char directory[FS_SUBVOLUME_NAME_MAX + 1]; /* may be empty if the pin has a subvolume */
    bool has_pin;
    struct fs_pin pin;
    Fs__Subvolume *subvolume; /* from pin_source_find(), in the arena */
};

/* Reads NAME/DIR, NAME@SNAP/DIR or NAME@SNAP+ID.  Returns false for any other text. */
bool pin_source_parse(const char *text, struct pin_source *out);
/* Sets `subvolume`, and the results of `pin`.  ENOENT.  ENOTDIR: the name is not that of a subvolume.  EBUSY: it is that of an
 * unfinished clone. */
int pin_source_find(struct fs_admin *a, const Fs__Entry *entry, struct pin_source *s);
/* Pins the source that was found, with the kind and the name of `pin`, and fills in the rest.  It is no error if that pin exists.
 * The other errors are those of fs_pin_take(). */
int pin_source_pin(struct fs_admin *a, const Fs__Entry *entry, const struct pin_source *s, struct fs_pin *pin);
/* The lowest quota of bytes in which the contents and the metadata of the subvolume fit. */
uint64_t pin_source_least_quota(const Fs__Subvolume *s);
/* ERANGE: the usage of the subvolume exceeds these quotas, of which 0 means none. */
int pin_source_check_size(struct fs_admin *a, const Fs__Subvolume *s, uint64_t quota_bytes, uint64_t quota_files);

#endif
